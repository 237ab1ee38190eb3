#!/usr/bin/env bash
# Runs go build and shows how many packages are compiled.
# On a terminal one line is updated; elsewhere a line is added every 30 s. If all packages are
# already compiled, nothing is printed.
#
#   hack/build.sh OUTPUT [FLAG...] PACKAGE...
set -euo pipefail
output=$1
shift

go build -v -o "$output" "$@" 2>&1 | {
	compiled=0 total=0 reported=0 partial=''
	interval=30 start='' end='\n' clear=''
	[ ! -t 1 ] || { interval=1 start='\r' end='\033[K' clear='\r\033[K'; }

	report() {
		reported=$SECONDS
		local left=''
		[ "$SECONDS" -lt 60 ] || left=", about $((SECONDS * (total - compiled) / compiled / 60 + 1)) min left"
		printf "$start  %d of %d packages compiled in %d:%02d min%s$end" "$compiled" "$total" $((SECONDS / 60)) $((SECONDS % 60)) "$left"
	}

	while true; do
		if IFS= read -r -t "$interval" line; then
			line=$partial$line partial=''
			case $line in
			# A line with other characters is an error or a download.
			*[!A-Za-z0-9./_~+-]*) printf %b "$clear" && echo "$line" >&2 ;;
			*)
				if [ "$compiled" = 0 ]; then
					total=$(go list -deps -f '{{if .Stale}}{{.ImportPath}}{{end}}' "$@" | grep -c .) || true
					# The time of the downloads would distort the estimate.
					SECONDS=0
				fi
				compiled=$((compiled + 1))
				[ "$compiled" -le "$total" ] || total=$compiled
				[ "$compiled" != 1 ] || report
				;;
			esac
		elif [ $? -gt 128 ]; then
			partial+=$line # the time is up
		else
			break
		fi
		[ "$compiled" = 0 ] || [ $((SECONDS - reported)) -lt "$interval" ] || report
	done
	printf %b "$clear"
}
