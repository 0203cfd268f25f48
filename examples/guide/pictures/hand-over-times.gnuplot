# Draws hand-over-times.svg from the tables of the benchmarks. In this folder: gnuplot hand-over-times.gnuplot
set terminal svg size 760,380 font 'sans-serif,14' background rgb 'white'
set output 'hand-over-times.svg'
page = '../../../tests/benchmark/waiting.md'

# One row of the table with that heading, as lines of waiters and ms.
row(table, client) = sprintf("< sed -n '/^| %s |/,/^$/p' %s | grep -F \"| %s |\" | ", table, page, client) . \
                     "awk -F '|' '{ print 1, $3; print 8, $4; print 32, $5; print 128, $6 }'"
array clients[4] = ['kunci', 'redis++ 1.3', 'redis-py 4.3', "npm's redlock 4.2"]
array colours[4] = ['#0969da', '#bc4c00', '#1a7f37', '#8250df']

set logscale xy
set xrange [0.8:160]
set yrange [0.2:500]
set xtics (1, 8, 32, 128) nomirror
set ytics nomirror
unset mytics
set grid ytics lc '#d0d7de' lt 1
set border 3
set xlabel 'processes that wait'
set ylabel 'ms until the next holder (log scale)'
set key at screen 0.5, 0.02 center bottom vertical maxrows 1 reverse Left samplen 2 width -3
set bmargin 5.5
set multiplot layout 1,2
do for [panel = 1:2] {
    table = panel == 1 ? 'median' : '99th percentile'
    set title table
    plot for [i = 1:|clients|] row(table, clients[i]) with linespoints \
         lc rgb colours[i] lw (i == 1 ? 3 : 1.5) pt 3 + 2 * i ps 0.7 title clients[i]
    unset key
    set ylabel ' '
}
unset multiplot
