package kubelet

import (
	"net"
	"slices"

	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

// Endpoint returns a URL of the cluster's API that responds only while the API server of one of the machines does, until stop is called.
// The cluster's own URL keeps responding, so that tests can share the cluster.
func Endpoint(cluster *localcluster.Cluster, machines ...*talosnode.Node) (url string, stop func(), err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	stop = localcluster.Forward(endpointListener{Listener: listener, machines: machines}, cluster.Address)
	return "https://" + listener.Addr().String(), stop, nil
}

type endpointListener struct {
	net.Listener

	machines []*talosnode.Node
}

func (l endpointListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return endpointConn{Conn: conn, machines: l.machines}, nil
}

// endpointConn breaks if a request arrives while no API server responds.
type endpointConn struct {
	net.Conn

	machines []*talosnode.Node
}

func (c endpointConn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)
	if !slices.ContainsFunc(c.machines, (*talosnode.Node).ServesKubernetes) {
		return 0, net.ErrClosed
	}
	return n, err
}
