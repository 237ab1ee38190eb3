package iomodule

import (
	"context"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// FollowProbes follows probes over mutual TLS with the controllers' certificate. It verifies that a probe belongs to its namespace.
func FollowProbes(controllers *authority.ControllerClient, dial wire.Dial, c clock.Clock) Follow {
	return func(ctx context.Context, namespace, address string, handle func(probeclient.Update)) error {
		return probeclient.New(address, namespace, wire.CredentialsOf(controllers, namespace), dial, c).Watch(ctx, handle)
	}
}
