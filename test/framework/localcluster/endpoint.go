package localcluster

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
)

// ServeEndpoint passes the connections to Options.Endpoint to the kube-apiserver, until stop is called.
func (c *Cluster) ServeEndpoint() (stop func(), err error) {
	listener, err := net.Listen("tcp", c.options.Endpoint.String())
	if err != nil {
		return nil, err
	}
	return Forward(listener, c.Address), nil
}

// Address returns the host and the port of the kube-apiserver.
func (c *Cluster) Address() string { return strings.TrimPrefix(c.URL(), "https://") }

// Forward passes each connection of a listener to the address that target returns for it, until stop is called. It closes the connection
// if the address is "" or does not respond.
func Forward(listener net.Listener, target func() string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var group sync.WaitGroup
	pass := func(target, source net.Conn) {
		defer target.Close()
		defer context.AfterFunc(ctx, func() { source.Close() })()
		_, _ = io.Copy(target, source)
	}
	connect := func(client net.Conn) {
		server, err := (&net.Dialer{}).DialContext(ctx, "tcp", target())
		if err != nil {
			client.Close()
			return
		}
		group.Go(func() { pass(server, client) })
		pass(client, server)
	}
	group.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			group.Go(func() { connect(client) })
		}
	})
	return func() {
		listener.Close()
		cancel()
		group.Wait()
	}
}
