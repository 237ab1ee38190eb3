# shellcheck shell=sh
# A shell that loads this file ends with one line: "N passed, N failed, N skipped". The line sums the counts that the suites of
# hack/run-tests.sh have printed since then. Subtests count as tests. Load it in the root of the repository:
#
#   . hack/test-total.sh
print_test_total() { # EXIT_STATUS
	awk -v status="$1" -v earlier="$earlier_suites" '
		NR > earlier { total += $1; failed += $2; skipped += $3 }
		END {
			# A package can fail before its first test.
			passed = total > failed + skipped ? total - failed - skipped : 0
			# So can a step outside the tests, such as a linter.
			if (status != 0 && failed == 0) failed = 1
			printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped
		}' _local/log/test-counts
}

mkdir -p _local/log
touch _local/log/test-counts
earlier_suites=$(wc -l <_local/log/test-counts)
trap 'print_test_total $?' EXIT
# A signal is a failure too.
trap 'exit 130' INT
trap 'exit 143' TERM
