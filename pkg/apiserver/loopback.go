package apiserver

import (
	"fmt"
	"net/http"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
)

// LoopbackUser is the user name of the server's requests to itself.
const LoopbackUser = "system:apiserver"

// isLoopback reports whether the server has sent a request to itself.
func isLoopback(r *http.Request) bool {
	user, ok := request.UserFrom(r.Context())
	return ok && user.GetName() == LoopbackUser
}

// connectLoopback creates the client and the informers with which controllers and admission plugins use the server's own API.
func (s *Server) connectLoopback(loopback *rest.Config) error {
	s.Loopback = rest.CopyConfig(loopback)
	s.Loopback.ContentType = runtime.ContentTypeProtobuf
	// A hold must not wait for a rate limit of the client.
	s.Loopback.QPS = -1
	// Compression only costs time on a local connection.
	s.Loopback.DisableCompression = true
	client, err := versioned.NewForConfig(s.Loopback)
	if err != nil {
		return fmt.Errorf("client for fieldplane kinds: %w", err)
	}
	s.Client = client
	s.Informers = informers.NewSharedInformerFactoryWithOptions(plainLists{client}, 0, informers.WithTransform(dropManagedFields))
	s.index, err = sharedindex.New(s.Informers)
	return err
}

// plainLists is a client whose informers begin with a plain list instead of a streaming list. The watch cache closes a streaming list if
// writes arrive before its end. So a client that writes all the time could keep the controllers from starting.
type plainLists struct{ versioned.Interface }

// IsWatchListSemanticsUnSupported turns off streaming lists in client-go.
func (plainLists) IsWatchListSemanticsUnSupported() bool { return true }

// dropManagedFields saves memory in the informers. No controller reads managedFields, and an update without them keeps the stored ones.
func dropManagedFields(item any) (any, error) {
	if object, ok := item.(metav1.Object); ok {
		object.SetManagedFields(nil)
	}
	return item, nil
}

// followStore reports each stored change to the installation and to the budget of its namespace. The informers also see the writes of
// other replicas.
func (s *Server) followStore(installation *Installation) error {
	noteChange := cache.ResourceEventHandlerFuncs{
		AddFunc:    func(any) { installation.objectsChanged.Store(true) },
		UpdateFunc: func(any, any) { installation.objectsChanged.Store(true) },
		DeleteFunc: func(any) { installation.objectsChanged.Store(true) },
	}
	for _, resource := range resources() {
		objects, err := s.Informers.ForResource(resource.WithVersion("v1alpha1"))
		if err != nil {
			return err
		}
		if _, err := objects.Informer().AddEventHandler(noteChange); err != nil {
			return err
		}
		if resource == physical.Resource("alarms") {
			continue // Alarms have their own budget.
		}
		if _, err := objects.Informer().AddEventHandler(s.budget); err != nil {
			return err
		}
	}
	return nil
}
