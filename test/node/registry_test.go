package node

import (
	"encoding/pem"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"syscall"

	"github.com/google/go-containerregistry/pkg/registry"
)

// registryName has the name of the registry in the documentation. The certificates of httptest are valid for it.
const registryName = "registry.example.com"

// startRegistry starts an empty registry. Programs that start later, also those on the nodes, know its name and its CA.
func startRegistry() error {
	listener, err := net.Listen("tcp", address+":443")
	if err != nil {
		return err
	}
	server := httptest.NewUnstartedServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	server.Listener = listener
	server.StartTLS()

	hosts := filepath.Join(dir, "hosts")
	ca := filepath.Join(dir, "registry.crt")
	if err := os.WriteFile(hosts, []byte("127.0.0.1 localhost\n"+address+" "+registryName+"\n"), 0o644); err != nil {
		return err
	}
	// The mounts belong to this test.
	if err := syscall.Mount(hosts, "/etc/hosts", "", syscall.MS_BIND, ""); err != nil {
		return err
	}
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := os.WriteFile(ca, certificate, 0o644); err != nil {
		return err
	}
	return os.Setenv("SSL_CERT_FILE", ca)
}
