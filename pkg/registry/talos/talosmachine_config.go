package talos

import (
	"context"
	"fmt"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// configTimeout limits the time of a request, even if the machine does not respond.
const configTimeout = 10 * time.Second

// Configurations renders the configurations of machines. The results and errors contain no secrets.
type Configurations interface {
	// Rendered returns the configuration that the server would send to the machine now, as redacted YAML.
	Rendered(ctx context.Context, namespace, name string) ([]byte, error)
	// Difference returns how Rendered differs from the running configuration. It is empty if they are equal.
	Difference(ctx context.Context, namespace, name string) (string, error)
}

// Config serves talosmachines/config. GET returns the machine's redacted configuration. With ?diff=running it returns the
// difference from the running configuration. The RBAC verb is get.
type Config struct {
	object.NoDestroy
	machines       rest.Getter
	configurations Configurations
}

var (
	_ rest.Connecter       = &Config{}
	_ rest.StorageMetadata = &Config{}
)

// New returns an empty machine.
func (*Config) New() runtime.Object { return &talos.TalosMachine{} }

// ConnectMethods returns the supported HTTP methods.
func (*Config) ConnectMethods() []string { return []string{http.MethodGet} }

// NewConnectOptions returns nothing: Connect reads the only parameter from the request.
func (*Config) NewConnectOptions() (runtime.Object, bool, string) { return nil, false, "" }

// ProducesMIMETypes returns the content type.
func (*Config) ProducesMIMETypes(string) []string { return []string{"text/yaml"} }

// ProducesObject returns a string: the response is text.
func (*Config) ProducesObject(string) any { return "" }

// Connect returns the handler of one request, or an error if the machine does not exist.
func (c *Config) Connect(ctx context.Context, name string, _ runtime.Object, responder rest.Responder) (http.Handler, error) {
	if _, err := c.machines.Get(ctx, name, &metav1.GetOptions{}); err != nil {
		return nil, err
	}
	namespace := genericapirequest.NamespaceValue(ctx)
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		ctx, cancel := context.WithTimeout(req.Context(), configTimeout)
		defer cancel()
		text, err := c.text(ctx, namespace, name, req.URL.Query()["diff"])
		if err != nil {
			responder.Error(err)
			return
		}
		w.Header().Set("Content-Type", "text/yaml; charset=utf-8")
		w.Header().Set("Cache-Control", "no-store")
		w.WriteHeader(http.StatusOK)
		_, _ = w.Write(text) // fails only if the client has disconnected
	}), nil
}

func (c *Config) text(ctx context.Context, namespace, name string, diff []string) ([]byte, error) {
	switch {
	case len(diff) == 0:
		return c.configurations.Rendered(ctx, namespace, name)
	case len(diff) == 1 && diff[0] == "running":
		text, err := c.configurations.Difference(ctx, namespace, name)
		return []byte(text), err
	}
	return nil, apierrors.NewBadRequest(fmt.Sprintf("diff=%q: only diff=running is supported", diff[0]))
}
