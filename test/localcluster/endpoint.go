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
	ctx, cancel := context.WithCancel(context.Background())
	var group sync.WaitGroup
	pass := func(target, source net.Conn) {
		defer target.Close()
		defer context.AfterFunc(ctx, func() { source.Close() })()
		_, _ = io.Copy(target, source)
	}
	group.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", strings.TrimPrefix(c.URL(), "https://"))
			if err != nil {
				client.Close()
				continue
			}
			group.Go(func() { pass(server, client) })
			group.Go(func() { pass(client, server) })
		}
	})
	return func() {
		listener.Close()
		cancel()
		group.Wait()
	}, nil
}
