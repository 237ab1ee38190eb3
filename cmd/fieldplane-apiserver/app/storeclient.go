package app

import (
	"path"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apiserver/pkg/storage/storagebackend"

	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/registry/precedence"
)

// endpointsOf converts the transport options of etcd.
func endpointsOf(transport storagebackend.TransportConfig) etcd.Endpoints {
	return etcd.Endpoints{
		Servers: transport.ServerList, CertFile: transport.CertFile, KeyFile: transport.KeyFile, TrustedCAFile: transport.TrustedCAFile,
	}
}

// connectedStore gives access to data in the store that are not API objects.
type connectedStore struct {
	// marks records that the store was restored from a snapshot.
	marks *etcd.Marks
	// identities records to which installation of fieldplane the store belongs.
	identities *etcd.Identities
	// writers show which server processes write to the journal.
	writers journalMarks
	client  *clientv3.Client
	// order lets urgent writes, such as the HOLD of a Unit or the fault of a device, go before other writes of the same object.
	order *precedence.Order
	// close closes the connection. Call it after the controllers and the journal have stopped.
	close func()
}

// connectStore connects to the store of these options. shared is true if other replicas may use it.
func connectStore(options *Options, shared bool) (*connectedStore, error) {
	config := options.Recommended.Etcd.StorageConfig
	client, err := endpointsOf(config.Transport).Dial()
	if err != nil {
		return nil, err
	}
	// A single server orders its writes in memory. Replicas also need keys in etcd to see each other's urgent writes.
	order := precedence.New(nil, "")
	if shared {
		order = precedence.New(client, path.Join("/", config.Prefix)+".reserved")
	}
	var following sync.WaitGroup
	following.Go(func() { order.Run(client.Ctx()) })
	return &connectedStore{
		marks: etcd.NewMarks(client, config.Prefix), identities: etcd.NewIdentities(client, config.Prefix),
		writers: newJournalMarks(client, config.Prefix), client: client, order: order,
		close: func() {
			client.Close()
			following.Wait()
		},
	}, nil
}
