#!/usr/bin/env bash
# The first process of a node. It gives the node its own file system and waits. If it is killed, everything on the node ends, as in a
# power failure.
#
#   isolate.sh boot.sh DIR    DIR keeps the files of the node until its next boot. The node has it as /run/node.
set -euo pipefail
dir=$1

mkdir -p "$dir/var" "$dir/work"
mount -t overlay -o "lowerdir=/var,upperdir=$dir/var,workdir=$dir/work" overlay /var
mount -t tmpfs run /run
mkdir /run/node /run/sysctl
mount --bind "$dir" /run/node

# A kubelet sets these for the whole machine. Let it write into files.
while read -r name value; do
	echo "$value" >"/run/sysctl/$name"
	mount --bind "/run/sysctl/$name" "/proc/sys/${name//.//}"
done <<-END
	kernel.keys.root_maxbytes 25000000
	kernel.keys.root_maxkeys 1000000
	kernel.panic 10
	kernel.panic_on_oops 1
	vm.overcommit_memory 1
	vm.panic_on_oom 0
END

echo "$ISOLATED_PID" >"$dir/pid"
# bash reaps orphans while it waits.
sleep infinity &
wait
