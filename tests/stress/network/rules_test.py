"""Tests that the checker notices what it is there for. Usage: rules_test.py"""

import math
import os
import tempfile
import unittest
from pathlib import Path

import rules
from history import History, Tenure
from report import Report

READER = math.inf


def tenure(begin: float, end: float, limit: float = 1, token: int = 0, key: str = "key") -> Tenure:
    return Tenure("client", key, limit, begin, end, token)


class Exclusion(unittest.TestCase):
    def test_writers_may_follow_each_other_at_once(self) -> None:
        self.assertEqual(rules.overlaps([tenure(1, 2), tenure(2, 3)]), [])

    def test_two_writers_overlap(self) -> None:
        found = rules.overlaps([tenure(4, 5), tenure(1, 9), tenure(2, 3)])
        self.assertEqual([(each.begin, each.end) for each in found], [(2, 3), (4, 5)])

    def test_other_keys_do_not_count(self) -> None:
        self.assertEqual(rules.overlaps([tenure(1, 3), tenure(2, 4, key="other")]), [])

    def test_readers_exclude_only_a_writer(self) -> None:
        readers = [tenure(1, 5, READER), tenure(2, 6, READER)]
        self.assertEqual(rules.overlaps(readers), [])
        self.assertEqual(len(rules.overlaps([*readers, tenure(5.5, 7)])), 1)

    def test_a_semaphore_has_at_most_its_limit(self) -> None:
        full = [tenure(1, 5, limit=2), tenure(2, 6, limit=2), tenure(5, 7, limit=2)]
        self.assertEqual(rules.overlaps(full), [])
        self.assertEqual(rules.most_holders(full), 2)
        self.assertEqual(len(rules.overlaps([*full, tenure(3, 4, limit=3)])), 1)


class FencingTokens(unittest.TestCase):
    def test_a_token_must_rise(self) -> None:
        same, lower = tenure(3, 4, token=7), tenure(5, 6, token=6)
        self.assertEqual(rules.stale_tokens([tenure(1, 2, token=7), same, lower, tenure(7, 8, token=8)]), [same, lower])

    def test_only_sharers_have_the_same(self) -> None:
        writer = tenure(5, 6, token=7)
        self.assertEqual(rules.stale_tokens([tenure(1, 3, READER, 7), tenure(2, 4, READER, 7), writer]), [writer])


class Histories(unittest.TestCase):
    def test_a_log_is_read_while_it_grows(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            log = Path(folder, "log")
            history = History(log)
            start = "1.0 grant 0.1 7\nkunci: a message\n2.0 lost 0.0 \n3.0 grant 0.1 8\n4.0 en"
            log.write_text(start)
            self.assertEqual(history.tenures("client", "key", 1), [tenure(1, 2, token=7)])
            log.write_text(start + "d 0.0 \n")
            self.assertEqual(history.tenures("client", "key", 1)[1:], [tenure(3, 4, token=8)])
            self.assertEqual([history.time_to_grant(each) for each in (2.5, 3.5)], [0.5, math.inf])


class StalledReport(Report):
    @property
    def stall(self) -> float:
        return 0.3


class Repetition(unittest.TestCase):
    def setUp(self) -> None:
        self.report = StalledReport()

    def test_a_stall_moves_no_bound_but_asks_for_another_run(self) -> None:
        self.report.time("grant", 1.0, at_most=1)
        self.assertEqual(self.report.exit_code, 0)
        self.report.time("grant", 1.2, at_most=1)
        self.report.none_in_time("lost locks", 1, slack=0.2)
        self.assertEqual(self.report.exit_code, os.EX_TEMPFAIL)

    def test_a_time_beyond_the_stall_is_final(self) -> None:
        self.report.time("grant", 1.4, at_most=1)
        self.assertEqual(self.report.exit_code, 1)

    def test_a_broken_rule_is_final(self) -> None:
        self.report.time("grant", 1.2, at_most=1)
        self.report.expect(False, "two holders")
        self.assertEqual(self.report.exit_code, 1)


if __name__ == "__main__":
    unittest.main()
