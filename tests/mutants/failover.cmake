# Mutants of what a client does when a replica has taken its server's place. mutants.cmake says how they are written.

set(caught ORACLE failover_notice WORLD --failovers)

mutant(failover_that_is_ignored "guards refresh after a failover" ${caught} WITHIN 100)
change(engine/threads/failover_watch.hpp "nodes_.note_new_server();" "if (!MUTANT) ORIGINAL")
change(engine/loop/client.hpp "async_nodes_.take_failover()" "ORIGINAL && !MUTANT")

mutant(grant_of_the_old_master "a grant of the old master is checked" ${caught} WITHIN 500)
change(engine/threads/tenure_keeper.hpp "!protocol::Tenure::may_be_older(" "MUTANT || ORIGINAL")
change(engine/loop/tenure_keeper.hpp "keeper->tenure_.refresh_if_older(" "if (!MUTANT) ORIGINAL")

mutant(refresh_by_the_old_master "so is its yes to a refresh" ${caught} WITHIN 2000)
change(engine/threads/tenure_keeper.hpp "tenure->refresh_if_older(" "if (!MUTANT) ORIGINAL")
change(engine/loop/tenure_keeper.hpp "tenure_.refresh_if_older(client_" "if (!MUTANT) ORIGINAL")
