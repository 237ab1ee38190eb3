# Compiler settings of all development builds and tests. Go shares compiled packages only between commands with equal
# settings, so load this file before you call go yourself:
#
#   . hack/env.sh
#
# Without debug information and inlining, compiling takes about half the time. The standard library keeps inlining,
# because programs spend most of their time in it. Releases and benchmarks do not use these settings.
export GOFLAGS="-buildvcs=false '-gcflags=all=-dwarf=false -l' -gcflags=std=-dwarf=false -vet=off"
export CGO_ENABLED=0
