# Mutants of the claim ahead. mutants.cmake says how they are written.

mutant(receipt_that_outlasts_a_poll "a later poll voids a receipt" ORACLE old_receipt WITHIN 1000 WORLD --hot)
change(${entry} "void_receipt();\n        if (claim) {" "if (!MUTANT) ORIGINAL")

mutant(receipt_in_the_grace "the restart grace voids a receipt" ORACLE grace WITHIN 1000 WORLD --hot)
change(${entry} "poll.is_in_restart_grace" "(ORIGINAL && !MUTANT)")

mutant(leave_without_the_token "a waiter that leaves releases its token" ORACLE ghost WITHIN 100 WORLD --hot)
change(${line} "owner.release_ahead(" "if (!MUTANT) ORIGINAL")

mutant(validity_from_the_receipt "validity counts from the poll" ORACLE containment WITHIN 10 WORLD --hot)
change(${caller} "lease_.take_grant(loan.ahead->sent_at, now)" "MUTANT ? lease_.take_grant(now, now) : ORIGINAL")

mutant(claim_ahead_that_lasts "a claim ahead soon expires" ORACLE hand_off WITHIN 100 WORLD --hot)
change(${queue_twins} "lua_argument(QueueTwin::life_of_claim)" "(MUTANT ? lua_argument(1000.0) : ORIGINAL)")

mutant(claim_ahead_before_the_event "a slow observer costs only a reservation" ORACLE hand_off WITHIN 300
    DRIVER blocking WORLD --hot)
change(engine/tasks/acquire.hpp "!client_.has_observer() || machines_->has_told_of_waiting" "MUTANT || ORIGINAL")

mutant(claim_ahead_of_the_queue "a claim ahead keeps its ticket" ORACLE order WITHIN 1 WORLD --scenarios --seed 44)
change(${queue_twins} "if (!find_place(queue)) return false;" "if (MUTANT && kind_ == \"claims\") ticket_ = 1; ORIGINAL")
