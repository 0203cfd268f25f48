# gnuplot -c handoff.gnuplot TABLE SVG: the hand-overs of kunci_benchmark_handoff, from its first table.
set terminal svg size 720,420 background rgb 'white'
set output ARG2
set datafile separator '|'
set title 'From a release to the next owner: p50, and p99 dashed'
set xlabel 'waiters'
set ylabel 'microseconds'
set logscale x 2
set logscale y 10
set format y '%.0f'
set key outside right top
set grid
# A client that was not measured has no rows.
rows(client) = sprintf("sed '/^Commands/q' '%s' | grep -F '| %s |'", ARG1, client)
clients = ''
do for [client in 'kunci redis++ redis-py redlock'] {
    if (system(rows(client) . ' | wc -l') + 0 > 0) { clients = clients . ' ' . client }
}
plot for [i = 1:words(clients)] '< ' . rows(word(clients, i)) using 3:5 \
         with linespoints lt i lw 2 title word(clients, i), \
     for [i = 1:words(clients)] '< ' . rows(word(clients, i)) using 3:6 with linespoints lt i dt 2 notitle
