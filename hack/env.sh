# Compiler settings of all development builds and tests. Go shares compiled packages only between commands with equal
# settings, so load this file before you call go yourself:
#
#   . hack/env.sh
#
# Releases and benchmarks do not use these settings.
export CGO_ENABLED=0
# With -trimpath, all checkouts on a computer share their compiled packages.
export GOFLAGS="${GOFLAGS:-} -buildvcs=false -trimpath"
# No debug information and no inlining. The standard library keeps inlining: programs spend most of their time in it.
# With -c=1, each compiler has one thread. Go already runs one compiler for each processor.
GOFLAGS="$GOFLAGS '-gcflags=all=-c=1 -dwarf=false -l' '-gcflags=std=-c=1 -dwarf=false'"
# Compiler and linker collect garbage only near this limit. Few packages reach it.
GOFLAGS="$GOFLAGS '-toolexec=env GOGC=off GOMEMLIMIT=1500MiB'"
# make verify runs vet. In go test, it would analyze all dependencies first.
GOFLAGS="$GOFLAGS -vet=off"
