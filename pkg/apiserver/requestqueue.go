package apiserver

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/util/flowcontrol"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/util/ownership"
)

const (
	// largeBytes is the size from which requests run one at a time. It also limits the total size of the running requests of a flow.
	largeBytes = 64 << 10
	// minRequestBytes is the size at which smaller requests count. So a flow runs at most 16 requests at once.
	minRequestBytes = largeBytes / 16
	// maxLargeBodies limits the requests with large bodies that run or wait, because each body occupies memory.
	maxLargeBodies = 32
	// maxLargeCollections limits the requests of a flow for a large collection that run or wait. Each occupies up to 15 % of the seats of
	// its priority level, also while it waits.
	maxLargeCollections = 4
	// abandonedWriteTime is how long a write keeps its turn after its client has given up. The library then returns at once, but continues
	// the work in the background. Clients with short timeouts could otherwise start any number of writes.
	abandonedWriteTime = time.Second
)

// requestQueue keeps users' requests from occupying all cores or all memory. API Priority and Fairness counts a write or a get as one
// seat whatever its size, so it would admit enough of them to delay a HOLD.
//
// The size of a request is that of its body and of the stored objects that it reads, changes or deletes. A request waits twice:
//   - for the earlier requests of its flow. So a flood delays mostly itself, and so does a client that reads a list slowly.
//   - if it is a large write, for the large writes of all users. Each flow has at most one of them waiting, so flows take turns.
//
// A watch waits only if it is for a large collection. Its turn ends after its initial events.
type requestQueue struct {
	// stored has the informers' caches, which omit managedFields.
	stored      map[schema.GroupResource]cache.GenericLister
	largeBodies *semaphore.Weighted
	largeWrite  *semaphore.Weighted

	mu    sync.Mutex
	flows map[flowKey]*flow
}

// flowKey identifies a flow: the similar requests of one user and one program.
type flowKey struct{ user, program, verb, namespace, resource, subresource, name string }

type flow struct {
	runningBytes *semaphore.Weighted
	// requests counts those that run or wait. The flow is deleted when it has none.
	requests int
}

func newRequestQueue(factory informers.SharedInformerFactory) (*requestQueue, error) {
	q := &requestQueue{
		stored:      map[schema.GroupResource]cache.GenericLister{},
		largeBodies: semaphore.NewWeighted(maxLargeBodies),
		largeWrite:  semaphore.NewWeighted(1),
		flows:       map[flowKey]*flow{},
	}
	for _, resource := range resources() {
		objects, err := factory.ForResource(resource.WithVersion("v1alpha1"))
		if err != nil {
			return nil, fmt.Errorf("cache of %s: %w", resource, err)
		}
		q.stored[resource] = objects.Lister()
	}
	return q, nil
}

// run waits for the request's turn, and then calls serve.
func (q *requestQueue) run(r *http.Request, info *request.RequestInfo, bodyBytes int, serve func(*http.Request) error) error {
	if bodyBytes < largeBytes && isUrgent(info) {
		return serve(r)
	}
	storedBytes := q.storedBytes(info)
	largeCollection := info.Name == "" && storedBytes >= largeBytes
	if info.Verb == "watch" && !largeCollection {
		return serve(r)
	}
	ctx := r.Context()
	if bodyBytes >= largeBytes {
		if !q.largeBodies.TryAcquire(1) {
			return tooManyRequests("%d requests of %d KiB or more are in progress", maxLargeBodies, largeBytes>>10)
		}
		defer q.largeBodies.Release(1)
	}

	size := max(bodyBytes+storedBytes, minRequestBytes)
	weight := int64(min(size, largeBytes))
	runningBytes, ahead, leave := q.join(flowOf(r, info))
	if largeCollection && ahead >= maxLargeCollections {
		leave()
		return tooManyRequests("you have %d requests for the large collection of %s in progress", maxLargeCollections, info.Resource)
	}
	if err := runningBytes.Acquire(ctx, weight); err != nil {
		leave()
		return tooManyRequests("the request timed out behind your other requests for %s", info.Resource)
	}
	endTurn := sync.OnceFunc(func() {
		runningBytes.Release(weight)
		leave()
	})
	defer endTurn()
	if info.Verb == "watch" {
		return serve(r.WithContext(afterInitialEvents(ctx, endTurn)))
	}

	// Reads and deletions do not take the shared turn. They are cheaper for each object, but can last a minute for a collection.
	writes := slices.Contains([]string{"create", "update", "patch"}, info.Verb)
	if writes && size >= largeBytes {
		if err := q.largeWrite.Acquire(ctx, 1); err != nil {
			return tooManyRequests("the request timed out behind other writes of %d KiB or more", largeBytes>>10)
		}
		defer q.largeWrite.Release(1)
	}

	err := serve(r)
	if r.Method != http.MethodGet && ctx.Err() != nil {
		time.Sleep(abandonedWriteTime)
	}
	return err
}

// tooManyRequests returns a 429 that client-go retries after one second.
func tooManyRequests(format string, args ...any) error {
	return apierrors.NewTooManyRequests(fmt.Sprintf(format, args...)+". Try again later", 1)
}

// isUrgent reports whether a request must not wait, such as a command or a tag write.
func isUrgent(info *request.RequestInfo) bool {
	isAction := info.Verb == "create" && info.Subresource != ""
	writesTags := info.Verb == "update" && info.Subresource == "tags"
	return isAction || writesTags
}

// afterInitialEvents returns the context for a watch. It calls done when the storage has sent the existing objects, or when ctx ends.
func afterInitialEvents(ctx context.Context, done func()) context.Context {
	signal := flowcontrol.NewInitializationSignal()
	stop := context.AfterFunc(ctx, signal.Signal)
	go func() {
		signal.Wait()
		stop()
		// API Priority and Fairness waits for the same signal.
		flowcontrol.WatchInitialized(ctx)
		done()
	}()
	return flowcontrol.WithInitializationSignal(ctx, signal)
}

func flowOf(r *http.Request, info *request.RequestInfo) flowKey {
	key := flowKey{
		user: object.UserName(r.Context()), program: programOf(r),
		verb: info.Verb, namespace: info.Namespace, resource: info.Resource, subresource: info.Subresource,
	}
	// The other subresources ask a pod or a machine. One that does not respond must not delay the requests for other objects.
	if !slices.Contains([]string{"", "status", "approval"}, info.Subresource) {
		key.name = info.Name
	}
	return key
}

// programOf returns the name of kubectl or of our plugin and console, or "" for all other programs. So a script does not delay the list
// that "hold --all" reads, even with the same kubeconfig. And a client cannot get any number of flows by changing its User-Agent.
func programOf(r *http.Request) string {
	program, _, _ := strings.Cut(r.UserAgent(), "/")
	program = strings.TrimSuffix(program, ".exe")
	if program == "kubectl" || program == ownership.FieldManager {
		return program
	}
	return ""
}

// join adds a request to a flow. ahead is the number of its other requests. Call leave when the request's turn has ended.
func (q *requestQueue) join(key flowKey) (runningBytes *semaphore.Weighted, ahead int, leave func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	joined := q.flows[key]
	if joined == nil {
		joined = &flow{runningBytes: semaphore.NewWeighted(largeBytes)}
		q.flows[key] = joined
	}
	joined.requests++
	return joined.runningBytes, joined.requests - 1, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		joined.requests--
		if joined.requests == 0 {
			delete(q.flows, key)
		}
	}
}

// storedBytes returns the size as protobuf of the objects of a request. It ignores selectors, and stops counting at largeBytes.
func (q *requestQueue) storedBytes(info *request.RequestInfo) int {
	lister := q.stored[schema.GroupResource{Group: info.APIGroup, Resource: info.Resource}]
	if lister == nil || info.Verb == "create" {
		return 0
	}
	var objects []runtime.Object
	if info.Name == "" {
		objects, _ = lister.ByNamespace(info.Namespace).List(labels.Everything()) // A cache does not fail.
	} else if named, err := lister.ByNamespace(info.Namespace).Get(info.Name); err == nil {
		objects = append(objects, named)
	}
	size := 0
	for _, stored := range objects {
		size += stored.(interface{ Size() int }).Size()
		if size >= largeBytes {
			break
		}
	}
	return size
}
