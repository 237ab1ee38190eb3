# shellcheck shell=sh
# Compiler settings of all development builds and tests. Go shares compiled packages only between commands with equal
# settings, so load this file before you call go yourself:
#
#   . hack/env.sh
#
# Releases and benchmarks do not use these settings.

# build_jobs prints how many compilers or test binaries may run at once: one for each CPU, if memory allows. Each gets 1500 MiB,
# and the go command gets 1000 MiB. ROOT is the prefix of /proc and /sys.
build_jobs() { # PROCESSORS ROOT
	awk -v jobs="$1" -v root="$2" '
		function fit(mebibytes) { if ((mebibytes - 1000) / 1500 < jobs) jobs = int((mebibytes - 1000) / 1500) }
		# The limits of all parent cgroups apply too.
		function fit_cgroup(mount, path, file,    limit) {
			do {
				if ((getline limit <(root mount path file)) > 0 && limit != "max") fit(limit / 1048576)
			} while (sub("/[^/]*$", "", path))
		}
		BEGIN {
			while ((getline <(root "/proc/meminfo")) > 0) if ($1 == "MemAvailable:") fit($2 / 1024)
			FS = ":"
			while ((getline <(root "/proc/self/cgroup")) > 0) {
				if ($2 == "") fit_cgroup("/sys/fs/cgroup", $3, "/memory.max")
				if ($2 == "memory") fit_cgroup("/sys/fs/cgroup/memory", $3, "/memory.limit_in_bytes")
			}
			print (jobs < 1 ? 1 : jobs)
		}'
}

export CGO_ENABLED=0
GOFLAGS="-p=$(build_jobs "$(nproc 2>/dev/null || echo 2)" '') ${GOFLAGS:-}"
# With -trimpath, all checkouts on a computer share their compiled packages.
export GOFLAGS="$GOFLAGS -buildvcs=false -trimpath"
# No debug information and no inlining. The standard library keeps inlining: binaries spend most of their time in it.
# With -c=1, each compiler has one thread. Go already runs one compiler for each CPU.
GOFLAGS="$GOFLAGS '-gcflags=all=-c=1 -dwarf=false -l' '-gcflags=std=-c=1 -dwarf=false'"
# Compiler and linker collect garbage only near this limit. Few packages reach it.
GOFLAGS="$GOFLAGS '-toolexec=env GOGC=off GOMEMLIMIT=1500MiB'"
# make verify runs vet. In go test, it would analyze all dependencies first.
GOFLAGS="$GOFLAGS -vet=off"
