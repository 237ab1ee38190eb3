#!/usr/bin/env bash
# Runs a command with process ids, mounts, a network, a host name, IPC and cgroups of its own. Everything that the command starts ends
# with it. It needs root, but not systemd.
#
#   isolate.sh COMMAND...
#
# The command has its process id, as the caller sees it, in ISOLATED_PID.
set -euo pipefail

if [ "${1:-}" = --inside ]; then
	# The id by which the caller knows this process.
	read -r ISOLATED_PID _ </proc/self/stat
	export ISOLATED_PID
	mount -t proc proc /proc
	umount --recursive --lazy /sys/fs/cgroup
	if [ "$2" = v2 ]; then
		mount -t cgroup2 cgroup /sys/fs/cgroup
		# A cgroup with processes cannot have controllers for its children. The caller moves its own process.
		mkdir /sys/fs/cgroup/init
		echo $$ >/sys/fs/cgroup/init/cgroup.procs
		while [ -n "$(cat /sys/fs/cgroup/cgroup.procs)" ]; do sleep 0.01; done
		sed 's/[^ ]*/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
	else
		mount -t tmpfs cgroup /sys/fs/cgroup
		for controllers in $2; do
			mkdir "/sys/fs/cgroup/$controllers"
			mount -t cgroup -o "$controllers" cgroup "/sys/fs/cgroup/$controllers"
		done
	fi
	ip link set lo up
	shift 2
	exec "$@"
fi

remove() { find "$@" -depth -type d -exec rmdir {} + 2>/dev/null || true; }

# The new cgroups are children of those of this process. In version 2 they are children of the root, because others have processes.
hierarchies='' groups=()
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
	hierarchies=v2 groups=("/sys/fs/cgroup/isolated-$$")
else
	while IFS=: read -r _ controllers path; do
		case $controllers in '' | name=*) continue ;; esac
		hierarchies+=" $controllers"
		groups+=("/sys/fs/cgroup/$controllers${path%/}/isolated-$$")
	done </proc/self/cgroup
fi
for group in "${groups[@]}"; do
	for old in "${group%-*}"-*; do
		# Its script was killed.
		[ ! -d "$old" ] || [ -d "/proc/${old##*-}" ] || remove "$old"
	done
	mkdir "$group"
	for file in cpuset.cpus cpuset.mems; do
		if [ "$hierarchies" != v2 ] && [ -e "$group/$file" ]; then cat "${group%/*}/$file" >"$group/$file"; fi
	done
done

end() {
	{ kill -KILL "$command" && wait; } 2>/dev/null || true
	remove "${groups[@]}"
}
trap end EXIT

# A background job ignores Ctrl-C unless env resets that.
(
	for group in "${groups[@]}"; do echo "$BASHPID" >"$group/cgroup.procs"; done
	exec env --default-signal=INT,QUIT setpriv --pdeathsig KILL \
		unshare --cgroup --ipc --mount --net --pid --uts --fork --kill-child "$0" --inside "$hierarchies" "$@"
) <&0 &
command=$!
if [ "$hierarchies" = v2 ]; then
	until [ -d "${groups[0]}/init" ]; do sleep 0.01; done
	echo "$command" >"${groups[0]}/init/cgroup.procs"
fi
wait "$command"
