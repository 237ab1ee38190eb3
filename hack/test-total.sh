# A shell that loads this file ends with one line: "N passed, N failed, N skipped". The line sums the results that hack/run-tests.sh
# has written since then. Subtests count as tests. Load it in the root of the repository:
#
#   . hack/test-total.sh
print_test_total() { # EXIT_STATUS
	find _local/log -maxdepth 1 -name '*.json' -newer "$tests_began" -exec cat {} + | awk -v status="$1" '
		# field returns a field of an event of go test. The output of a test cannot match, because its quotes are escaped.
		function field(name,    parts) {
			if (!match($0, "\"" name "\":\"[^\"]*")) return ""
			split(substr($0, RSTART, RLENGTH), parts, "\"")
			return parts[4]
		}
		/"Action":"(pass|skip)"/ && /"Test":"/ { count[field("Action")]++ }
		/"Action":"fail"/ {
			# A package can fail without a failed test: it does not compile, or its time is up.
			if (field("Test") != "" || !has_failed[field("Package")]) count["fail"]++
			has_failed[field("Package")] = 1
		}
		END {
			# So can a step outside the tests, such as a linter.
			if (status != 0 && count["fail"] == 0) count["fail"] = 1
			printf "%d passed, %d failed, %d skipped\n", count["pass"], count["fail"], count["skip"]
		}'
	rm -f "$tests_began"
}

mkdir -p _local/log
tests_began=$(mktemp _local/log/began.XXXXXX)
trap 'print_test_total $?' EXIT
# A signal is a failure too.
trap 'exit 130' INT
trap 'exit 143' TERM
