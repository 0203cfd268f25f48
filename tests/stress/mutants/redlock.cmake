# Mutants of a lock on several servers. mutants.cmake says how they are written.

set(votes engine/protocol/quorum/votes.hpp)
set(quorum_vote engine/protocol/quorum/quorum_vote.hpp)

mutant(quorum_of_half "a quorum is more than half" ORACLE containment WITHIN 10 WORLD --servers 3)
change(${node}/lease_terms.hpp "nodes / 2 + 1" "(MUTANT ? nodes / 2 : ORIGINAL)")

mutant(quorum_of_those_that_answer "servers that are down count, too" ORACLE containment WITHIN 100
    WORLD --servers 3 --plain)
change(${quorum_vote} "LeaseTry state = count_votes(nodes, quorum_);" "
    const auto has_voted = [](const LeaseNode& each) { return !each.answered() || each.exchange.is_definite(); };
    if (MUTANT) quorum_ = quorum_of(algo::count_if(nodes, has_voted));
    ORIGINAL")

mutant(validity_of_the_best_server "the lease lasts as long as a quorum does" ORACLE containment WITHIN 10
    WORLD --servers 3)
change(${quorum_vote} "return certain_until(nodes, quorum_);" "if (MUTANT) return certain_until(nodes, 1); ORIGINAL")

# Two holders also break the rule of fencing tokens.
mutant(second_vote_of_one_server "a server has one vote" ORACLE containment fencing WITHIN 1000
    WORLD --servers 3 --moving-names)
change(${votes} "other.server == server" "(!MUTANT && ORIGINAL)")

mutant(token_reused_after_release "each round has a new token" ORACLE containment ghost WITHIN 10
    WORLD --servers 3 --plain)
change(${lease} "token_ = TokenBytes{token};" "if (!MUTANT) ORIGINAL")

# The delay is the operator's job, or that of `min_uptime`. So this mutant changes the world.
mutant(restart_without_delay "an empty server waits before it votes" ORACLE containment WITHIN 10 WORLD --long-holds)
change(testing/simulation/simulation.hpp "world_.late_restart &&" "!MUTANT && ORIGINAL")

mutant(wait_for_a_dead_server "a quorum of grants is enough" ORACLE hand_off WITHIN 30 WORLD --servers 3 --turns)
change(${quorum_vote} "if (state == LeaseTry::pending) return state;" "ORIGINAL
    if (MUTANT && state == LeaseTry::granted && !all_have_answered(nodes))
        return LeaseTry::pending;")

mutant(wait_for_an_impossible_quorum "a quorum of refusals is enough" ORACLE prompt WITHIN 30 WORLD --servers 3 --turns)
change(${quorum_vote} "if (state == LeaseTry::pending) return state;" "ORIGINAL
    if (MUTANT && state == LeaseTry::refused && !all_have_answered(nodes))
        return LeaseTry::pending;")

mutant(failed_round_that_is_kept "a failed round is released" ORACLE orphan patience WITHIN 100
    WORLD --servers 3 --lone-caller)
change(${caller} "owner_.give_back(spent);" "if (!MUTANT) ORIGINAL")

# On an event loop, the oracle allows a Redlock one more operation timeout, which hides this fault.
mutant(release_that_outlasts_the_wait "that release does not prolong the wait" ORACLE deadline WITHIN 400
    DRIVER blocking WORLD --servers 3 --lone-caller)
change(${caller} "std::min(policy_.ends_at()," "MUTANT ? now + terms().operation_timeout : ORIGINAL")

mutant(release_only_where_granted "silent servers get the release, too" ORACLE orphan patience WITHIN 100
    WORLD --servers 3 --lone-caller)
change(engine/protocol/release/release_plan.hpp "node.key.touched() ||"
    "(node.key.touched() && !(MUTANT && node.key.is(KeyRecord::KeyState::unknown))) ||")

mutant(backlog_without_a_limit "a server with a backlog gets no acquires" ORACLE backlog WITHIN 1
    WORLD --servers 3 --backlog)
change(engine/tasks/acquire.hpp "m.lease.withhold_acquires_from(" "if (!MUTANT) ORIGINAL")

mutant(no_healing "a server that lost the key gets it again" ORACLE containment upkeep WITHIN 30
    WORLD --servers 3 --upkeep)
change(${lease} "nodes_[index].has_key() ||" "MUTANT || ORIGINAL")
