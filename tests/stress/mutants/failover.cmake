# Mutants of what a client does when a replica has taken its server's place. mutants.cmake says how they are written.

set(caught ORACLE failover_notice WORLD --failovers)

mutant(failover_that_is_ignored "guards refresh after a failover" ${caught} WITHIN 100)
change(engine/tasks/client.hpp "nodes.note_new_server();" "if (!MUTANT) ORIGINAL")

mutant(grant_of_the_old_master "a grant of the old master is checked" ${caught} WITHIN 500)
change(engine/tasks/tenure_keeper.hpp "!protocol::Tenure::may_be_older(" "MUTANT || ORIGINAL")

mutant(refresh_by_the_old_master "so is its yes to a refresh" ${caught} WITHIN 2000)
change(engine/tasks/tenure_keeper.hpp "locked->refresh_if_older(" "if (!MUTANT) ORIGINAL")
