package networkprobe

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// Probes and runtimes identify themselves to OPC UA servers with one client certificate for each namespace. Its key pair is in a Secret.

const (
	// clientCertificateTimeout limits how long the client certificate can delay the probes of its namespace.
	clientCertificateTimeout = 5 * time.Second
	// clientCertificateRetry is the time after a failure until the next attempt.
	clientCertificateRetry = 15 * time.Second
)

// ensureClientCertificate creates and publishes the client certificate, if an IOModule can use it. It returns the time until the next
// check. A failure is only an Event, because the other devices need their probes.
func (c *Controller) ensureClientCertificate(ctx context.Context, modules []*v1alpha1.IOModule) time.Duration {
	i := slices.IndexFunc(modules, protocol.UsesClientCertificate)
	if i < 0 {
		return hostpods.ResyncAfter
	}
	ctx, cancel := context.WithTimeout(ctx, clientCertificateTimeout)
	defer cancel()
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{
		Namespace: modules[i].Namespace,
		Name:      protocol.ClientCertificateName,
		Labels:    map[string]string{podspec.ManagedByLabel: podspec.ManagedBy},
	}}
	keyPair, err := c.clientKeyPair(ctx, secret.DeepCopy())
	if err == nil {
		// If the Secret is invalid, publish an empty certificate, because the pods no longer use the previous one.
		certificate, invalid := protocol.ClientCertificate(keyPair)
		if invalid != nil {
			invalid = fmt.Errorf("correct key %s of Secret %s: %w", protocol.ClientKeyPairKey, secret.Name, invalid)
		}
		err = errors.Join(invalid, c.publishClientCertificate(ctx, secret.ObjectMeta, certificate))
	}
	if err != nil {
		c.events.Warn(notice.Reference(v1alpha1.SchemeGroupVersion.String(), "IOModule", modules[i]),
			v1alpha1.ReasonClientCertificateUnavailable, notice.Sentence(err.Error()))
		return clientCertificateRetry
	}
	return hostpods.ResyncAfter
}

// clientKeyPair reads the Secret, or creates it. It never changes one: devices trust its certificate, and it may come from a user.
func (c *Controller) clientKeyPair(ctx context.Context, secret *corev1.Secret) ([]byte, error) {
	secrets := c.Host.CoreV1().Secrets(secret.Namespace)
	stored, err := secrets.Get(ctx, secret.Name, metav1.GetOptions{})
	if err == nil {
		return stored.Data[protocol.ClientKeyPairKey], nil
	}
	if !apierrors.IsNotFound(err) {
		return nil, err
	}
	keyPair, err := protocol.NewClientKeyPair(secret.Namespace, c.Clock.Now())
	if err != nil {
		return nil, err
	}
	secret.Data = map[string][]byte{protocol.ClientKeyPairKey: keyPair}
	_, err = secrets.Create(ctx, secret, metav1.CreateOptions{})
	return keyPair, err
}

// publishClientCertificate writes the certificate to a ConfigMap, for users who may not read Secrets.
func (c *Controller) publishClientCertificate(ctx context.Context, meta metav1.ObjectMeta, certificate string) error {
	data := map[string]string{protocol.ClientCertificateKey: certificate}
	configMaps := c.Host.CoreV1().ConfigMaps(meta.Namespace)
	stored, err := configMaps.Get(ctx, meta.Name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		_, err = configMaps.Create(ctx, &corev1.ConfigMap{ObjectMeta: meta, Data: data}, metav1.CreateOptions{})
	case err == nil && !maps.Equal(stored.Data, data):
		stored.Data = data
		_, err = configMaps.Update(ctx, stored, metav1.UpdateOptions{})
	}
	return err
}

// isRejected reports whether a device refuses the client certificate. The controller then reads the Secret again, because it may have
// changed, and no informer watches it.
func isRejected(module *v1alpha1.IOModule) bool {
	return module.Status.Reason == string(driver.ReasonClientCertificateRejected)
}
