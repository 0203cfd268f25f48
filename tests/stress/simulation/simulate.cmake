# The library in many worlds in which much goes wrong, with seeds that are always the same.
kunci_add_test_program(kunci_simulate stress/simulation/simulate.cpp)
kunci_optimise(kunci_simulate)

function(add_simulation name schedules)
    if(KUNCI_SANITIZE OR KUNCI_COVERAGE)
        math(EXPR schedules "(${schedules} + 49) / 50")
    elseif(KUNCI_BRIEF_TESTS)
        math(EXPR schedules "(${schedules} + 4) / 5")
    endif()
    kunci_add_test(simulation.${name} LABEL simulation
        COMMAND kunci_simulate --schedules ${schedules} ${ARGN})
endfunction()
add_simulation(one_server 4000 --servers 1)
add_simulation(two_threads_each 3000 --servers 1 --threads 2)
add_simulation(three_servers 4000 --servers 3)
add_simulation(three_servers_two_threads_each 2000 --servers 3 --threads 2)
add_simulation(five_servers 4000 --servers 5)
add_simulation(moving_names 2000 --servers 3 --moving-names)
# Seed 205029: what a node had said long ago made it the twin of another, and a client refused to lock.
add_simulation(moving_names_of_five 500 --servers 5 --moving-names --seed 205000)
add_simulation(storm 4000 --storm --servers 1 --threads 2)
# Seed 16708: a token that was released by hand forgot that its lock had been asked for twice at one of the servers.
add_simulation(storm_on_three_servers 4000 --storm --servers 3 --seed 16000)

add_simulation(plain 2000 --plain --servers 1)
add_simulation(far_away 1000 --far --servers 1)
add_simulation(slewed_clocks 500 --slewed-clocks --long-holds --servers 1)
add_simulation(event_loop_slewed_clocks_on_three_servers 250 --event-loop --slewed-clocks --servers 3)
add_simulation(long_holds 1000 --long-holds --servers 1)
add_simulation(long_holds_on_three_servers 500 --long-holds --plain --servers 3)

add_simulation(event_loop_long_holds 500 --event-loop --long-holds --plain --far --servers 1)
add_simulation(event_loop 2000 --event-loop --servers 1)
add_simulation(event_loop_three_callers_each 1500 --event-loop --servers 1 --threads 3)
add_simulation(event_loop_three_servers 1500 --event-loop --servers 3 --threads 2)
add_simulation(event_loop_moving_names 1000 --event-loop --servers 5 --moving-names)
add_simulation(event_loop_storm 3000 --event-loop --storm --servers 1 --threads 2)
add_simulation(event_loop_storm_on_three_servers 2000 --event-loop --storm --servers 3)

add_simulation(hot 500 --hot)
add_simulation(event_loop_hot 500 --event-loop --hot)
add_simulation(short_holds 250 --short-holds --servers 1 --threads 2)
add_simulation(short_holds_with_wipes 100 --short-holds --wipes --servers 1)
add_simulation(event_loop_short_holds 250 --event-loop --short-holds --servers 1)
add_simulation(event_loop_short_holds_with_failovers 100 --event-loop --short-holds --failovers --servers 1 --threads 2)

add_simulation(failovers 1500 --failovers --servers 1)
add_simulation(failovers_with_own_refreshers 500 --failovers --own-refresher --servers 1 --threads 2)
add_simulation(event_loop_failovers 1000 --event-loop --failovers --servers 1 --threads 2)

add_simulation(wipes 1000 --wipes --servers 1)
add_simulation(wipes_with_the_default_ttl 100 --wipes --default-ttl --kinds --servers 1)
add_simulation(event_loop_wipes_on_three_servers 100 --event-loop --wipes --default-ttl --servers 3)
add_simulation(restarts 100 --restarts --kinds --servers 1)
add_simulation(event_loop_restarts 50 --event-loop --restarts --servers 1 --threads 2)
add_simulation(restarts_on_three_servers 50 --restarts --servers 3)
add_simulation(guards 300 --guards --servers 1)
add_simulation(guards_without_a_heartbeat 100 --guards --no-heartbeat --servers 1)
# Seed 186: a regular refresh on two servers took the place of the heartbeat on the third.
add_simulation(guards_on_three_servers 200 --guards --servers 3)
add_simulation(guards_on_five_servers 100 --guards --own-refresher --servers 5)
# Seed 296: a guard that could not restore its key got every heartbeat, and sent none to that server.
add_simulation(guards_far_away 50 --guards --far --servers 3 --seed 290)
# Seed 3: a key that was confirmed just before a sweep started no other one when it was missing.
add_simulation(event_loop_guards 300 --event-loop --guards --servers 1)
# Seed 68: the heartbeat claimed a key on a server that had been flushed, and took that for a good sign.
add_simulation(event_loop_guards_on_three_servers 200 --event-loop --guards --servers 3 --seed 60)
add_simulation(survival 200 --survival --servers 3)
add_simulation(survival_far_away 50 --survival --far --servers 3)
add_simulation(event_loop_survival 100 --event-loop --survival --servers 3)
add_simulation(survival_on_five_servers 50 --survival --servers 5)
add_simulation(upkeep_without_a_heartbeat 200 --upkeep --no-heartbeat --servers 1)

add_simulation(kinds 1000 --kinds --servers 1 --threads 2)
add_simulation(kinds_on_three_servers 500 --kinds --servers 3)
add_simulation(kinds_in_a_storm 1000 --kinds --storm --servers 1 --threads 2)
add_simulation(kinds_with_failovers 500 --kinds --failovers --servers 1)
add_simulation(event_loop_kinds 500 --event-loop --kinds --servers 1 --threads 2)
add_simulation(event_loop_kinds_on_three_servers 500 --event-loop --kinds --servers 3)
add_simulation(lock_delay 300 --lock-delay --kinds --long-holds --servers 1)
add_simulation(event_loop_lock_delay_on_three_servers 300 --event-loop --lock-delay --servers 3)

add_simulation(batches 500 --batches --servers 1 --threads 4)
add_simulation(batches_on_three_servers 250 --batches --servers 3 --threads 4)

# In parts, so that they run side by side. A scenario takes much longer than another schedule.
set(parts 1 2 3 4)
if(KUNCI_BRIEF_TESTS)
    set(parts 1 2)
endif()
foreach(part IN LISTS parts)
    add_simulation(scenarios_${part} 500 --scenarios --seed ${part}000)
endforeach()

# Seed 1261: the last command of a Redlock's release began a gap while the next caller had the lock.
kunci_add_test(simulation.gap_after_a_late_release LABEL simulation COMMAND kunci_simulate --scenarios --seed 1261 --schedules 1)

foreach(servers 1 3)
    foreach(workload IN ITEMS "ledger;100" "lone-caller;2000" "sharers;60" "turns;500"
            "unequal;80" "upkeep;200")
        list(POP_FRONT workload name schedules)
        add_simulation(${name}_${servers} ${schedules} --${name} --servers ${servers})
        add_simulation(event_loop_${name}_${servers} ${schedules} --${name} --servers ${servers} --event-loop)
    endforeach()
endforeach()
if(NOT KUNCI_SANITIZE AND NOT KUNCI_COVERAGE)  # a seed has thousands of fibers
    add_simulation(burst 2 --burst --servers 1)
    add_simulation(event_loop_burst 2 --burst --event-loop --servers 1)
    add_simulation(event_loop_burst_on_three_servers 2 --burst --event-loop --servers 3)
endif()
if(NOT KUNCI_SANITIZE AND NOT KUNCI_COVERAGE)  # a seed has thousands of locks; seven in a row have each trouble
    add_simulation(backlog 14 --backlog --servers 3 --seed 3)
    add_simulation(event_loop_backlog_on_five_servers 7 --backlog --event-loop --servers 5 --seed 7)
endif()
