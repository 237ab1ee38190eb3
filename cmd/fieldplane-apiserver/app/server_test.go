package app

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/apiserver"
)

// lateDiscovery fails until a time, and then lists one resource.
type lateDiscovery struct {
	from     time.Time
	resource string
}

func (d lateDiscovery) ServerResourcesForGroupVersionWithContext(context.Context, string) (*metav1.APIResourceList, error) {
	if time.Now().Before(d.from) {
		return nil, io.ErrUnexpectedEOF
	}
	return &metav1.APIResourceList{APIResources: []metav1.APIResource{{Name: d.resource}}}, nil
}

// Req: I-10
func TestStartNeedsClearResponseFromHost(t *testing.T) {
	for _, test := range []struct {
		name     string
		delay    time.Duration
		resource string
		want     error
	}{
		{"late answer", hostTimeout / 2, "validatingadmissionpolicies", nil},
		{"no answer", 2 * hostTimeout, "validatingadmissionpolicies", io.ErrUnexpectedEOF},
		{"old host", 0, "validatingwebhookconfigurations", apiserver.ErrHostTooOld},
	} {
		synctest.Test(t, func(t *testing.T) {
			assert.ErrorIs(t, checkHost(t.Context(), lateDiscovery{time.Now().Add(test.delay), test.resource}), test.want, test.name)
		})
	}
}
