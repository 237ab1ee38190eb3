# shellcheck shell=bash
# Functions that fill a root file system with the programs of this computer.

new_root() {
	rm -rf "$1"
	mkdir -p "$1"/{etc,run,tmp,usr/bin,usr/lib,var}
	chmod 1777 "$1/tmp"
	ln -s usr/bin "$1/bin"
	ln -s usr/bin "$1/sbin"
	ln -s usr/lib "$1/lib"
}
add_libraries() { # ROOT BINARY...
	local root=$1 library
	shift
	for library in $(ldd "$@" | grep -oP '\s\K/\S+(?= \()' | sort -u); do install -D "$library" "$root$library"; done
}
add_binaries() { # ROOT DIRECTORY BINARY...
	local root=$1 directory=$2 program
	shift 2
	for program; do
		program=$(type -P "$program")
		install -D -t "$root$directory" "$program"
		add_libraries "$root" "$program"
	done
}
