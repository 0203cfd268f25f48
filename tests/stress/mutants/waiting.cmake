# Mutants of the queue of waiters. mutants.cmake says how they are written.

set(unfair_or_slow ORACLE order hand_off)  # a lock that nobody takes in time goes to a newcomer
set(entry engine/protocol/acquire/queue/queue_entry.hpp)
set(pace engine/protocol/acquire/queue/queue_pace.hpp)
set(plan engine/protocol/acquire/wait/poll_plan.hpp)
set(queue_twin testing/queue_twin.hpp)
set(reservation "call(\"set\", {lua_.key(1), first.name, \"nx\", \"px\", lua_argument(first.ttl)});")

mutant(last_come_first_served "tickets rise" ${unfair_or_slow} WITHIN 10 WORLD --turns)
change(${queue_twins} "queue.call(\"zadd\", {queue.order, lua_argument(ticket_), me_});"
    "MUTANT ? queue.call(\"zadd\", {queue.order, lua_argument(-ticket_), me_}) : ORIGINAL")

mutant(new_ticket_after_a_drop "a dropped waiter returns to its place" ${unfair_or_slow} WITHIN 100 WORLD --turns)
change(${queue_twins} "if (ticket_ == 0) ticket_ =" "if (MUTANT) ticket_ = 0; ORIGINAL")

mutant(key_free_between_holders "a release reserves the lock" ${unfair_or_slow} WITHIN 10 WORLD --turns)
change(${queue_twin} "${reservation}" "if (!MUTANT) ORIGINAL")

mutant(reservation_without_ttl "a reservation expires" ${unfair_or_slow} WITHIN 100 WORLD --turns)
change(${queue_twin} "${reservation}" "MUTANT ? call(\"set\", {lua_.key(1), first.name}) : ORIGINAL")

mutant(queue_without_ttl "the queue's keys expire" ORACLE left_behind WITHIN 10 WORLD --turns)
change(${queue_twins} "queue.call(\"pexpire\", {key, lua_argument(keys_life)});"
    "if (!MUTANT || key == queue.order) ORIGINAL")
change(${queue_twin} "call(\"pexpire\", {alive, lua_argument(life)});" "if (!MUTANT) ORIGINAL")

mutant(waiter_popped_when_dead "a waiter that does not listen is skipped" ${unfair_or_slow} WITHIN 100 WORLD --turns)
change(${queue_twin} "{channel, message}).integer() > 0" "ORIGINAL || MUTANT")

mutant(waiter_popped_when_overdue "a waiter that does not poll is skipped" ${unfair_or_slow} WITHIN 100 WORLD --turns)
change(${queue_twin} "const double ttl = number_in(take_word(words));"
    "ORIGINAL if (MUTANT && ttl > 0 && left <= 0) return {std::string{name}, ttl, ttl, words};")

# The waiter takes the message for the reply to a claim that it never sends.
mutant(grant_starts_the_lease "a waiter confirms its turn" ORACLE containment WITHIN 10 WORLD --plain)
change(${caller} "lease_.begin(terms_of_try(now, reserved_on));" "ORIGINAL
    if (const auto claim = MUTANT && claim_ == Claim::in_turn ? lease_.next_request(now) : std::nullopt)
        lease_.on_outcome(claim->node, claim->id, Reply::array({Reply::integer(1), Reply::integer(-2)}), now);")

# All waits of a client have one name. A claim then has to accept the reservation for that name.
mutant(entry_named_by_the_client "each wait has an entry of its own" ${unfair_or_slow} WITHIN 100 WORLD --turns)
change(engine/protocol/acquire/queue/channel.hpp "WaiterName name{id_.view()};" "if (MUTANT) token = \"\"; ORIGINAL")
change(testing/script_world.hpp "kunci::detail::without_label(*lua.argument(1))" "MUTANT ? \"\" : ORIGINAL")

mutant(waiter_that_does_not_leave "a waiter that gives up leaves the queue" ${unfair_or_slow} WITHIN 100 WORLD --turns)
change(${line} "owner.leave_queue(" "if (!MUTANT) ORIGINAL")

mutant(turn_that_is_not_passed_on "a waiter that gives up passes its turn on" ${unfair_or_slow} WITHIN 100
    WORLD --turns)
change(${queue_twins} "!has_released && !was_free" "(MUTANT && is_waiter(me)) || (ORIGINAL)")

mutant(turn_of_nobody_is_kept "a turn for an unknown waiter is passed on" ${unfair_or_slow} WITHIN 100 WORLD --turns)
change(engine/tasks/subscriber.hpp "client_.leave_queue(" "if (!MUTANT) ORIGINAL")

mutant(no_poll_at_the_expiry "waiters poll when the holder's key expires" ${unfair_or_slow} WITHIN 100 WORLD --turns)
change(${plan} "!refusal.holder_ttl" "MUTANT || ORIGINAL")

mutant(new_head_not_told "the next waiter hears that it is first" ${unfair_or_slow} WITHIN 500 WORLD --turns)
change(${queue_twin} "!call_first(me)" "MUTANT || ORIGINAL")

mutant(no_slow_poll "every waiter shows that it is alive" ${unfair_or_slow} WITHIN 30 WORLD --turns)
change(${pace} "if (position > near_front)" "if (MUTANT) return std::chrono::hours{1}; ORIGINAL")

mutant(fast_poll "waiters poll seldom" ORACLE commands WITHIN 10 WORLD --turns)
change(${pace} "if (position > near_front)" "if (MUTANT) return std::chrono::milliseconds{50}; ORIGINAL")
change(${plan} "if (!will_be_notified()) return usual;" "if (MUTANT) return usual; ORIGINAL")

mutant(no_poll_on_a_new_subscription "a new subscription polls at once" ${unfair_or_slow} WITHIN 100 WORLD --turns)
change(${line} "!entry_.has_other_session()" "(MUTANT && entry_.exists()) || ORIGINAL")

mutant(queue_on_any_server "all clients queue on the same server" ${unfair_or_slow} WITHIN 30 WORLD --servers 3 --turns)
change(engine/protocol/acquire/queue/subscription_plan.hpp "jitter_{seed} {}"
    "jitter_{seed} { if (MUTANT) queue_node_.mutate(seed); }")
change(engine/protocol/quorum/queue_node.hpp "[[nodiscard]] bool has_choice()"
    "void mutate(std::size_t seed) { std::swap(nodes_.front(), nodes_[seed % nodes_.size()]); } ORIGINAL")

mutant(queue_without_gaps "a client that does not queue gets a turn" ORACLE served WITHIN 20 WORLD --unequal)
change(${queue_twin} "gap == \"due\" && gap_left <= 0" "!MUTANT && ORIGINAL")

mutant(poller_without_a_place "a place needs no subscription" ORACLE order served WITHIN 50 WORLD --unequal)
change(${entry} "has_reason_ && !paused_until_" "!MUTANT && ORIGINAL")

mutant(new_ticket_for_each_wait "short waits keep their place" ORACLE order served WITHIN 50 WORLD --unequal)
change(engine/tasks/lines.hpp "line_->entry().ticket != 0" "!MUTANT && ORIGINAL")

mutant(one_second_for_any_link "a slow link gets a longer reservation" ORACLE served WITHIN 50 WORLD --unequal)
change(${line} "QueuePace::reservation(caller.terms().ttl, step_time_.last())"
    "MUTANT ? QueuePace::reservation(caller.terms().ttl, {}) : ORIGINAL")

mutant(rounds_that_never_wait "std::lock gets both locks" ORACLE served WITHIN 50 WORLD --unequal)
change(distributed_mutex.hpp "wait_in_order(mode, rounds)" "(!MUTANT && ORIGINAL)")

mutant(barging_that_never_ends "the queue wins the lock back" ORACLE served WITHIN 300 WORLD --unequal)
change(${pace} "changes_ < 2" "MUTANT || ORIGINAL")

# A scenario takes long, and few have what a fault needs. So each of these names the seed of one that has.
mutant(line_for_each_wait_timeout "a client has one position in the queue" ORACLE order WITHIN 1
    WORLD --scenarios --seed 2)
change(engine/tasks/lines.hpp "caller.terms().limit}"
    "MUTANT ? caller.retry_policy().wait_timeout.count() : ORIGINAL")

mutant(one_claim_at_a_time "as many claim as permits are free" ORACLE idle WITHIN 1
    WORLD --scenarios --seed 1893)
change(${line} "steps_in_flight_ < limit_" "(MUTANT ? steps_in_flight_ == 0 : ORIGINAL)")

mutant(line_without_own_gaps "one busy client leaves gaps" ORACLE gap WITHIN 1
    WORLD --scenarios --seed 2010)
change(${line} "limit_ == 1 && entry_.listens()" "(ORIGINAL && !MUTANT)")

mutant(gap_clock_ends_with_line "a few threads that take turns leave gaps" ORACLE gap WITHIN 1
    WORLD --scenarios --seed 2550)
change(engine/tasks/lines.hpp "lines_.gap_clocks_.keep(name_.first, line_->own_gaps(), now);" "{ if (!MUTANT) ORIGINAL }")

mutant(youngest_caller_first "threads are served in order" ORACLE order WITHIN 1
    WORLD --scenarios --seed 2)
change(engine/protocol/acquire/wait/caller_order.hpp "if (ready_.empty()) return nullptr;"
    "ORIGINAL if (MUTANT) return ready_.rbegin()->second;")

mutant(observer_in_the_way "a slow observer holds up no other caller" ORACLE idle WITHIN 1 DRIVER blocking
    WORLD --scenarios --seed 1672)
change(${line} "order_.make_absent(member, now);" "if (!MUTANT) ORIGINAL")

mutant(refreshes_awaited_in_turn "many keys end as quickly as one" ORACLE destructor WITHIN 1 DRIVER blocking
    WORLD --scenarios --seed 1415)
change(engine/threads/keeper.hpp "stop_refreshes(false);" "stop_refreshes(MUTANT);")
change(engine/threads/keeper.hpp "for (const auto& each : locks) static_cast<void>(" "if (!MUTANT) ORIGINAL")

mutant(batch_that_outlasts_its_loss "no thread enters after a loss" ORACLE entry_after_loss WITHIN 30 DRIVER blocking
    WORLD --batches --threads 4)
change(batch_mutex.hpp "!batch_.tenure->held()" "(!MUTANT && ORIGINAL)")

mutant(batch_that_never_closes "a batch is bounded" ORACLE served WITHIN 30 DRIVER blocking WORLD --batches --threads 4)
change(batch_mutex.hpp "batch_time_{batch_time.value()}" "batch_time_{MUTANT ? Duration::max() : batch_time.value()}")
