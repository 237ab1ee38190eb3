package app

import (
	"crypto/tls"
	"sync"
	"time"

	"k8s.io/klog/v2"
)

// rereadEvery is how soon a renewed certificate is used.
const rereadEvery = 10 * time.Second

// certificate is the TLS certificate of the console. Its files are read again regularly, so a renewal needs no restart.
type certificate struct {
	certFile, keyFile string

	mu      sync.Mutex
	current *tls.Certificate
	readAt  time.Time
}

// get returns the last valid certificate. It fails only if there has never been one.
func (c *certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil && time.Since(c.readAt) < rereadEvery {
		return c.current, nil
	}
	c.readAt = time.Now()
	switch read, err := tls.LoadX509KeyPair(c.certFile, c.keyFile); {
	case err == nil:
		c.current = &read
	case c.current == nil:
		return nil, err
	default:
		klog.ErrorS(err, "Cannot read the certificate. The previous one stays in use")
	}
	return c.current, nil
}
