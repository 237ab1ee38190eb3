// Package rendertest creates secrets bundles for tests.
package rendertest

import "github.com/fieldplane/fieldplane/pkg/talos/render"

// GenerateBundle quickly creates a secrets bundle that all supported versions of Talos accept.
func GenerateBundle() ([]byte, error) {
	// Later versions differ only in the key for service accounts. It is an RSA key, whose creation takes seconds.
	return render.GenerateBundle("v1.6")
}
