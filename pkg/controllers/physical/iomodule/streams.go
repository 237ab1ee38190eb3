package iomodule

import (
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// The server keeps one stream open to each probe, on which the probe sends its results and regular heartbeats. This file keeps the latest
// results, and drops them when the probe stops responding, so that a dead probe cannot keep a device Online.
//
// The liveness of a stream has this lifecycle:
//
//	awaiting     the stream is new, and no update has arrived yet
//	responding   an update has arrived. Any update leads to this state, from each of the others
//	unresponsive no update has arrived for responseTimeout, and the results are dropped
//	untrusted    like unresponsive, but the last attempt to connect has failed because of a certificate
//
// A broken connection does not change the state by itself. The stream connects again for as long as its pod runs.

const (
	// responseTimeout is the time without a response after which the IOModules of a probe are Unknown: three heartbeats. A shorter
	// interruption has no effect.
	responseTimeout = wire.StaleAfter
	// responseCheck is the interval of the checks for unresponsive probes.
	responseCheck = 500 * time.Millisecond

	// lastReconnect is the longest delay between two attempts to connect.
	lastReconnect = 3 * time.Second
)

// Follow calls handle with each update of a probe, in order, until ctx or the stream ends. The error is never nil.
type Follow func(ctx context.Context, namespace, address string, handle func(probeclient.Update)) error

// streams has a stream for each probe pod, with its last results.
type streams struct {
	follow Follow
	clock  clock.WithTicker
	// changed is called with an IOModule whose result has changed. mu is not held during the call.
	changed func(module types.NamespacedName)
	// changedAll is called with a probe if all its IOModules may be affected, for example when it stops responding. mu is not held either.
	changedAll func(probe types.NamespacedName)
	// untrusted is called after each handshake that failed because of a certificate.
	untrusted func(namespace string)

	mu    sync.Mutex
	byPod map[types.NamespacedName]*stream
}

// stream has the results of one pod.
type stream struct {
	uid     types.UID
	address string
	cancel  context.CancelFunc
	done    chan struct{}

	// The lock of streams protects the following fields.
	modules  map[string]probeapi.ModuleState
	liveness streamState
	// configError is why the probe has refused its newest config file.
	configError string
	// last is the time of the last response, or of the start of the stream.
	last time.Time
}

// follows reports whether the stream is connected to this pod, and the pod still runs.
func (st *stream) follows(pod podFacts) bool {
	samePod := st.uid == pod.uid && st.address == pod.address
	return samePod && pod.running
}

func newStreams(
	follow Follow, c clock.WithTicker, changed, changedAll func(types.NamespacedName), untrusted func(namespace string),
) *streams {
	return &streams{
		follow: follow, clock: c, changed: changed, changedAll: changedAll, untrusted: untrusted,
		byPod: map[types.NamespacedName]*stream{},
	}
}

// ensure keeps a stream to a running pod, and ends the stream to a previous pod of the same name. Only one goroutine may call it.
func (s *streams) ensure(ctx context.Context, probe types.NamespacedName, pod podFacts) {
	s.mu.Lock()
	old := s.byPod[probe]
	s.mu.Unlock()
	if old != nil && old.follows(pod) {
		return
	}
	if old != nil {
		s.end(probe, old)
		s.changedAll(probe)
	}
	if !pod.running {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	st := &stream{uid: pod.uid, address: pod.address, cancel: cancel, done: make(chan struct{}), last: s.clock.Now()}
	s.mu.Lock()
	s.byPod[probe] = st
	s.mu.Unlock()
	go func() {
		defer close(st.done)
		failure.GuardLoop(ctx, s.clock, "stream", failure.Pod.Named(probe), func(ctx context.Context) {
			// Reconcile all IOModules of the probe at each start, because a panic in the previous run may have lost a change.
			s.changedAll(probe)
			s.run(ctx, probe, st)
		})
	}()
}

// end stops and removes a stream.
func (s *streams) end(probe types.NamespacedName, st *stream) {
	st.cancel()
	<-st.done
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byPod, probe)
}

// stop stops all streams.
func (s *streams) stop() {
	s.mu.Lock()
	all := make(map[types.NamespacedName]*stream, len(s.byPod))
	for probe, st := range s.byPod {
		all[probe] = st
		st.cancel()
	}
	s.mu.Unlock()
	for probe, st := range all {
		s.end(probe, st)
	}
}

// run follows the probe. After an error it connects again, with backoff.
func (s *streams) run(ctx context.Context, probe types.NamespacedName, st *stream) {
	address := net.JoinHostPort(st.address, strconv.Itoa(podspec.APIPort))
	wire.Follower[probeclient.Update]{
		Watch: func(ctx context.Context, handle func(probeclient.Update)) error {
			return s.follow(ctx, probe.Namespace, address, handle)
		},
		Received: func(update probeclient.Update, _ bool) { s.receive(probe, st, update) },
		Failed:   func(err error) { s.failed(probe, st, err) },
		MaxDelay: lastReconnect,
		Clock:    s.clock,
		Log:      klog.FromContext(ctx).WithValues("probe", klog.KRef(probe.Namespace, probe.Name), "address", address),
	}.Run(ctx)
}

// failed handles a failed connection. It records whether a certificate is the cause, so that the status can name it. Until
// responseTimeout has passed, the last results stay valid, because the stream may come back.
func (s *streams) failed(probe types.NamespacedName, st *stream, err error) {
	badCertificate := wire.IsCertificateError(err)
	if badCertificate {
		s.untrusted(probe.Namespace)
	}
	if changed := s.setUntrusted(st, badCertificate); changed {
		s.changedAll(probe)
	}
}

// setUntrusted moves a stream into or out of the state untrusted, and reports whether the state has changed.
func (s *streams) setUntrusted(st *stream, badCertificate bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.clock.Since(st.last) <= responseTimeout:
		return false
	case badCertificate && st.liveness != untrusted:
		st.liveness = untrusted
	case !badCertificate && st.liveness == untrusted:
		st.liveness = unresponsive
	default:
		return false // checkTimeouts notices when a probe stops responding
	}
	st.modules = nil
	return true
}

// receive handles an update of a probe.
func (s *streams) receive(probe types.NamespacedName, st *stream, update probeclient.Update) {
	s.mu.Lock()
	previousLiveness := st.liveness == responding
	before := st.modules
	sameError := st.configError == update.Probe.ConfigError
	st.configError = update.Probe.ConfigError
	st.liveness = responding
	st.last = s.clock.Now()
	st.modules = update.Modules
	s.mu.Unlock()
	// The status of every IOModule can show that the probe is unresponsive or refuses its config file. So a change of either affects them
	// all.
	if !previousLiveness || !sameError {
		s.changedAll(probe)
		return
	}
	s.reportChanges(probe, before, update)
}

// reportChanges calls changed for each IOModule whose result differs from the one before the update, or is gone.
func (s *streams) reportChanges(probe types.NamespacedName, before map[string]probeapi.ModuleState, update probeclient.Update) {
	for _, name := range slices.Concat(update.Changed, update.Removed) {
		previous, existed := before[name]
		result, exists := update.Modules[name]
		inBoth := existed && exists
		if inBoth && previous.Equal(result) {
			continue // the first update of a new stream lists all IOModules as changed
		}
		s.changed(types.NamespacedName{Namespace: probe.Namespace, Name: name})
	}
	partialUpdate := len(update.Changed) < len(update.Modules)
	if partialUpdate {
		return
	}
	// This may be the first update of a new stream. Its list Removed lacks the IOModules that were removed while the stream was broken, so
	// find them by comparison.
	for name := range before {
		if _, ok := update.Modules[name]; !ok {
			s.changed(types.NamespacedName{Namespace: probe.Namespace, Name: name})
		}
	}
}

// checkTimeouts reports the IOModules of probes that stopped responding.
func (s *streams) checkTimeouts() {
	now := s.clock.Now()
	var fell []types.NamespacedName
	s.mu.Lock()
	for probe, st := range s.byPod {
		alreadyUnresponsive := st.liveness == unresponsive || st.liveness == untrusted
		if !alreadyUnresponsive && now.Sub(st.last) > responseTimeout {
			st.liveness = unresponsive
			st.modules = nil
			fell = append(fell, probe)
		}
	}
	s.mu.Unlock()
	for _, probe := range fell {
		s.changedAll(probe)
	}
}

// timeSinceResponse returns the time since a pod last responded, and false if there is no stream to it.
func (s *streams) timeSinceResponse(probe types.NamespacedName, pod types.UID) (time.Duration, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.byPod[probe]
	if st == nil || st.uid != pod {
		return 0, false
	}
	return s.clock.Since(st.last), true
}

// configError returns why a probe has refused its newest config file, or "".
func (s *streams) configError(probe types.NamespacedName) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if st := s.byPod[probe]; st != nil {
		return st.configError
	}
	return ""
}

// lastResult returns the state of the stream to a pod, and the pod's last result for an IOModule, or nil. A pod without a stream counts as
// awaiting, so that the results of a previous pod with the same name are never used.
func (s *streams) lastResult(probe types.NamespacedName, pod types.UID, module string) (streamState, *probeapi.ModuleState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.byPod[probe]
	if st == nil || st.uid != pod {
		return awaiting, nil
	}
	if entry, ok := st.modules[module]; ok {
		return st.liveness, &entry
	}
	return st.liveness, nil
}
