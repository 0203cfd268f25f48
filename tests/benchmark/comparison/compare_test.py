"""Tests compare.py on programs that print prepared rows. Usage: compare_test.py"""

import contextlib
import io
import random
import tempfile
import unittest
from pathlib import Path

import compare
from figures import CRITICAL_T, FIGURES

CALM = "readers/redlock/calm"
FAULTS = "readers/redlock/faults"
REAL = "standby/redlock/real_redis"
USUAL = {name: [0.0 if name in ("overlaps", "lost_guards") else 100.0] for name in FIGURES}
PROGRAM = r"""#!/bin/sh
[ "$1" != --list ] || exec cut -d ' ' -f 1 "$0.rows"
name=$1
shift
sed -nE "s,^$name (seed=($(echo "$*" | tr ' ' '|')) ),\1,p" "$0.rows"
"""
ACCEPTANCE = {"cases": "readers/*", "figures": "requests_per_grant", "up_to": "60 %", "reason": "It is safer.",
              "sentence": "A reader sends 50 % more requests."}


class Fixture(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.baseline = Path(folder.name, "workloads_of_release")
        self.candidate = Path(folder.name, "workloads")
        self.accepted = Path(folder.name, "accepted.ini")
        self.upgrading = Path(folder.name, "upgrading.md")
        self.accepted.touch()
        self.upgrading.write_text("# Upgrading\n\n## From 2.0\n\n**A reader sends** 50 %\nmore requests. Plan for it.\n"
                                  "\n## From 1.0\n\nA writer waits longer.\n")
        for program in (self.baseline, self.candidate):
            program.write_text(PROGRAM)
            program.chmod(0o700)
            self.prepare(program)

    def prepare(self, program: Path, *cases: str, **figures: list[float]) -> None:
        """In these cases, the seeds cycle through the values of these figures."""
        with program.with_suffix(".rows").open("w") as rows:
            for case in (CALM, FAULTS, REAL):
                cycles = USUAL | figures if case in cases else USUAL
                for seed in range(max(CRITICAL_T)):
                    fields = (f"{name}={cycle[seed % len(cycle)]}" for name, cycle in cycles.items())
                    print(case, f"seed={seed}", *fields, file=rows)

    def accept(self, **changed: str) -> None:
        lines = [f"{key} = {value}\n" for key, value in (ACCEPTANCE | changed).items()]
        self.accepted.write_text("[safer readers]\n" + "".join(lines))

    def expect(self, exit_code: int, pattern: str, *options: str) -> None:
        options = options or ("--accepted", str(self.accepted), "--release", "2.0", "--upgrading", str(self.upgrading))
        output = io.StringIO()
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
            result = compare.main([str(self.baseline), str(self.candidate), *options])
        self.assertEqual(result, exit_code, output.getvalue())
        self.assertRegex(output.getvalue(), "(?s)" + pattern)


class Figures(Fixture):
    def test_equal_figures_pass(self) -> None:
        self.expect(0, "^passed: 3 cases")

    def test_each_worse_figure_fails(self) -> None:
        for name in FIGURES:
            with self.subTest(name):
                self.prepare(self.candidate, FAULTS, REAL, **{name: [50.0 if name == "grants" else 150.0]})
                self.expect(1, f"WORSE: {name}")

    def test_better_figures_pass(self) -> None:
        self.prepare(self.candidate, CALM, grants=[200], wait_p99_ms=[1])
        self.expect(0, "^passed")

    def test_the_tolerance_is_the_boundary(self) -> None:
        self.prepare(self.candidate, CALM, requests_per_grant=[104.9])
        self.expect(0, "^passed")
        self.prepare(self.candidate, CALM, requests_per_grant=[105.1])
        self.expect(1, "WORSE")

    def test_a_worse_mean_that_chance_explains_passes(self) -> None:
        self.prepare(self.candidate, CALM, wait_p99_ms=[300, 300, 10, 10])
        self.expect(0, "^passed")

    def test_more_seeds_prove_a_loss_in_each_second_run(self) -> None:
        self.prepare(self.candidate, FAULTS, lost_guards=[0, 1])
        self.expect(1, "WORSE: lost_guards")

    def test_losses_of_very_different_sizes_fail(self) -> None:
        self.prepare(self.candidate, FAULTS, lost_guards=[0, 1, 2, 90])
        self.expect(1, "WORSE: lost_guards")

    def test_a_calm_overlap_fails_though_it_is_old_and_accepted(self) -> None:
        self.accept(figures="overlaps", up_to="9")
        for program in (self.baseline, self.candidate):
            self.prepare(program, CALM, overlaps=[1, 0])
        self.expect(1, f"^OVERLAP WITHOUT A FAULT.*{CALM} 0\n.*1 figures fail")
        self.expect(1, "^OVERLAP WITHOUT A FAULT", "--cases", CALM)

    def test_a_new_overlap_in_a_quarter_of_the_runs_fails_wherever_those_runs_lie(self) -> None:
        dice = random.Random(1)
        for case, heading in [(FAULTS, "WORSE: overlaps"), (CALM, "OVERLAP WITHOUT A FAULT")] * 4:
            overlaps = [float(dice.random() < 0.25) for _ in range(max(CRITICAL_T))]
            with self.subTest(case=case, overlaps=overlaps):
                self.prepare(self.candidate, case, overlaps=overlaps)
                self.expect(1, f"^{heading}", "--cases", case)

    def test_a_rare_overlap_that_the_baseline_shows_in_other_runs_passes(self) -> None:
        self.prepare(self.baseline, FAULTS, overlaps=[0.0] * 19 + [1.0])
        self.prepare(self.candidate, FAULTS, overlaps=[1.0] + [0.0] * 19)
        self.expect(0, "^passed")

    def test_old_overlaps_under_faults_pass(self) -> None:
        for program in (self.baseline, self.candidate):
            self.prepare(program, FAULTS, overlaps=[1])
        self.expect(0, "^passed")


class Output(Fixture):
    def test_the_worst_figure_comes_first_with_its_worst_seed(self) -> None:
        self.prepare(self.candidate, CALM, grants=[90], wait_p99_ms=[499, 501])
        self.expect(1, rf"^WORSE: wait_p99_ms\n +100.00 -> 500.00 +\+400 %.*/workloads {CALM} 1\n.*WORSE: grants")

    def test_the_cases_of_a_workload_share_a_line(self) -> None:
        self.prepare(self.candidate, CALM, FAULTS, grants=[50])
        self.expect(1, rf"{CALM} \(and 1 more\)")
        self.expect(1, f"{CALM}\n.*{FAULTS}\n", "--verbose")


class Acceptances(Fixture):
    def setUp(self) -> None:
        super().setUp()
        self.prepare(self.candidate, CALM, requests_per_grant=[150])

    def test_an_accepted_cost_passes(self) -> None:
        self.accept()
        self.expect(0, "^accepted: requests_per_grant")

    def test_a_cost_beyond_the_accepted_limit_fails(self) -> None:
        self.accept(up_to="40 %")
        self.expect(1, "^WORSE")

    def test_a_limit_without_a_percent_sign_is_absolute(self) -> None:
        self.prepare(self.candidate, FAULTS, lost_guards=[2])
        self.accept(figures="lost_guards", up_to="2")
        self.expect(0, "^accepted")
        self.accept(figures="lost_guards", up_to="900 %")
        self.expect(1, "^WORSE")

    def test_other_cases_and_figures_still_fail(self) -> None:
        self.accept()
        self.prepare(self.candidate, CALM, REAL, requests_per_grant=[150], grants=[90])
        self.expect(1, "3 figures fail, 1 are accepted")

    def test_an_acceptance_that_matches_nothing_fails(self) -> None:
        self.accept()
        self.prepare(self.candidate)
        self.expect(1, r"^UNUSED: the acceptance \[safer readers\]")

    def test_a_sentence_for_an_earlier_release_fails(self) -> None:
        self.accept(sentence="A writer waits longer.")
        self.expect(2, "under '## From 2.0'")

    def test_a_sentence_that_users_cannot_read_fails(self) -> None:
        self.accept(sentence="A reader sends 5 % more requests.")
        self.expect(2, "is not in .*upgrading.md")

    def test_a_malformed_acceptance_fails(self) -> None:
        for key, value, message in [("reason", "", "exactly these keys"), ("case", "*", "exactly these keys"),
                                    ("figures", "speed", "unknown figure speed"), ("up_to", "inf", "not 'inf'"),
                                    ("sentence", "A reader", "whole sentence")]:
            with self.subTest(key):
                self.accept(**{key: value})
                self.expect(2, message)

    def test_a_malformed_or_missing_list_fails(self) -> None:
        self.accepted.write_text("up_to = 5 %")
        self.expect(2, "is malformed")
        self.accepted.unlink()
        self.expect(2, "No such file")


class Programs(Fixture):
    def test_missing_and_malformed_rows_fail(self) -> None:
        rows = self.candidate.with_suffix(".rows")
        intact = rows.read_text()
        for old, new, message in [("seed=1 ", "seed=999 ", "one row for each seed"),
                                  ("seed=9 ", "seed=1 ", "one row for each seed"),
                                  (" writes_per_grant=100.0", "", f"{REAL} lacks writes_per_grant"),
                                  ("grants=100.0", "grants=nan", "field 'grants=nan'"),
                                  ("grants=100.0", "grants", "field 'grants'"),
                                  ("grants=100.0", "grants=1 grants=2", "field 'grants=2'"),
                                  (FAULTS, CALM, f"only one program has the case {FAULTS}")]:
            with self.subTest(new):
                rows.write_text(intact.replace(old, new))
                self.expect(2, message)

    def test_a_comparison_of_no_case_fails(self) -> None:
        self.expect(2, "no case matches", "--cases", "writers/*")

    def test_a_failing_program_fails(self) -> None:
        self.candidate.write_text("#!/bin/sh\necho no lock was granted >&2\nexit 1\n")
        self.expect(2, "has ended with 1: no lock was granted")

    def test_a_missing_program_fails(self) -> None:
        self.baseline.unlink()
        self.expect(2, "needs a clone with the whole history")


if __name__ == "__main__":
    unittest.main()
