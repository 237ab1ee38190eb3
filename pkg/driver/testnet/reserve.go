package testnet

import (
	"fmt"
	"os"
	"syscall"
)

// Reserve returns a free real TCP address of 127.0.0.1, which refuses connections while no program listens on it. Until release is
// called, Linux does not give it to processes that ask for any free port.
func Reserve() (address string, release func(), err error) {
	// A socket that is bound and does not listen shares its port with listeners that name it.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return "", nil, err
	}
	syscall.CloseOnExec(socket)
	file := os.NewFile(uintptr(socket), "reserved port")
	release = func() { _ = file.Close() }
	port, err := bindFreePort(socket)
	if err != nil {
		release()
		return "", nil, err
	}
	return fmt.Sprintf("127.0.0.1:%d", port), release, nil
}

func bindFreePort(socket int) (int, error) {
	if err := syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return 0, err
	}
	if err := syscall.Bind(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return 0, err
	}
	bound, err := syscall.Getsockname(socket)
	if err != nil {
		return 0, err
	}
	return bound.(*syscall.SockaddrInet4).Port, nil
}
