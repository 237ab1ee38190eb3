package main

import (
	"net"
	"strconv"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

// startBalancer offers an endpoint of Kubernetes on the gateway. Without Talos's discovery service, a worker knows no other API server.
func startBalancer(machines []machine) (stop func(), err error) {
	port := strconv.Itoa(constants.DefaultControlPlanePort)
	listener, err := net.Listen("tcp", net.JoinHostPort(gateway, port))
	if err != nil {
		return nil, err
	}
	return localcluster.Forward(listener, func() string {
		for _, m := range machines {
			address := net.JoinHostPort(m.address(), port)
			if connection, err := net.DialTimeout("tcp", address, time.Second); err == nil {
				connection.Close()
				return address
			}
		}
		return ""
	}), nil
}
