package app

import (
	genericapiserver "k8s.io/apiserver/pkg/server"

	"github.com/fieldplane/fieldplane/pkg/apiserver"
	"github.com/fieldplane/fieldplane/pkg/pki"
)

// keepCertificates renews the server's CA and serving certificate while the server accepts connections. It begins when the store is
// recognized, because the Secret could belong to another installation.
func keepCertificates(server *apiserver.Server, recognized <-chan struct{}, keeper *pki.Keeper) error {
	return server.Generic.AddPostStartHook("keep-fieldplane-certificates", func(hook genericapiserver.PostStartHookContext) error {
		go func() {
			select {
			case <-recognized:
				keeper.Run(hook.Context)
			case <-hook.Done():
			}
		}()
		return nil
	})
}
