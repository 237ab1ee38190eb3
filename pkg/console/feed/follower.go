package feed

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	klog "k8s.io/klog/v2"
)

const (
	// RetryEvery is the time between two attempts to follow a kind.
	RetryEvery = time.Second
	// DeniedRetry is that time for a kind that the user may not read.
	DeniedRetry = 10 * time.Second
	// maxGap is the longest time without a watch in which pages show a kind as current, if the cluster responds quickly.
	maxGap = 3 * time.Second
)

// start follows all kinds until stop is called. The feed outlasts the page that starts it, so it has a context of its own.
func (f *feed) start(kinds []Kind) {
	// Discard the logs of the reflectors, because they would appear in the user's terminal.
	ctx, cancel := context.WithCancel(klog.NewContext(context.Background(), klog.Logger{}))
	var all sync.WaitGroup
	for _, kind := range kinds {
		one := &follower{store: store{f, kind.resource}}
		all.Go(func() { one.run(ctx) })
	}
	f.stop = func() {
		cancel()
		all.Wait()
	}
}

// follower keeps the objects of one kind in a feed up to date. The console has no credentials of its own, so the follower borrows those
// of a reader: a user who looks at the site. If they fail, it tries the next reader.
type follower struct {
	store
	// kind has the list and watch functions of the reader whose turn it is. tryReaders sets it, and the reflector uses it through the
	// methods list and watch. So one reflector serves all readers.
	kind atomic.Pointer[Kind]
	// watched is true once a watch has opened with the credentials of that reader.
	watched bool
	// endGap stops the timer that reports the kind as out of date.
	endGap func()
}

// run follows the kind until the context ends. It does not use Reflector.Run, which would wait up to a minute after an outage.
func (f *follower) run(ctx context.Context) {
	options := cache.ReflectorOptions{Logger: &klog.Logger{}, Name: f.resource, Backoff: &wait.Backoff{Duration: RetryEvery}}
	reflector := cache.NewReflectorWithOptions(source{&cache.ListWatch{ListWithContextFunc: f.list, WatchFuncWithContext: f.watch}},
		nil, f.store, options)
	for ctx.Err() == nil {
		f.mu.Lock()
		untilReadersChange := f.untilReadersChange
		f.mu.Unlock()
		began := f.Clock.Now()
		err := f.tryReaders(ctx, reflector)
		if err != nil {
			f.report(f.resource, err)
		}
		// Count the pause from the start of the attempt. After a watch that has lasted longer than RetryEvery, there is no pause.
		pause := RetryEvery - f.Clock.Since(began)
		if Denied(err) || err == errNoReader {
			pause = DeniedRetry
		}
		// End the pause early if the readers change, because new credentials may succeed at once.
		_ = untilEitherEnds(ctx, untilReadersChange, func(ctx context.Context) error { return f.Pause(ctx, pause) })
	}
}

// tryReaders lists and watches with the credentials of one reader after the other. It blocks while a watch runs. It returns:
//   - nil if run can simply begin again, because a watch has worked, its resourceVersion has expired, or its reader has lost access.
//   - errNoReader if there was no reader to try.
//   - The error that pages should show if all readers have failed.
func (f *follower) tryReaders(ctx context.Context, reflector *cache.Reflector) error {
	f.endGap = f.beginGap()
	defer f.endGap()
	problem := errNoReader
	for _, user := range f.credentialsFor(f.resource) {
		f.kind.Store(user.kind)
		f.watched = false
		err := untilEitherEnds(ctx, user.requestCtx, reflector.ListAndWatchWithContext)
		if failed, ok := errors.AsType[watchError](err); ok {
			err = failed.error
		}
		endedNormally := err == nil || expired(err)
		withdrawn := user.requestCtx.Err() != nil
		if endedNormally || withdrawn {
			return nil
		}
		// These credentials have failed, so the next attempt begins with those of the other readers.
		user.reader.moveToEnd()
		// A watch has worked before it failed. Report no problem yet, and let run begin a new attempt.
		if f.watched {
			return nil
		}
		// Keep the first error that is not a refusal, such as a timeout, because the kind counts as denied only if the cluster refuses
		// all readers.
		onlyRefusalsSoFar := problem == errNoReader || Denied(problem)
		if onlyRefusalsSoFar {
			problem = err
		}
	}
	return problem
}

// beginGap starts a timer for a time without a watch. Unless end is called within maxGap, it reports the kind as out of date. Without the
// timer, pages would show old objects as current until the requests of all readers have failed, which can take minutes.
func (f *follower) beginGap() (end func()) {
	done := make(chan struct{})
	// A gap ends after two responses: those to a list and a watch.
	timer := time.AfterFunc(maxGap+2*time.Duration(f.delay.Load()), func() {
		defer close(done)
		if f.site.IsCurrent(f.resource) {
			f.report(f.resource, context.DeadlineExceeded)
		}
	})
	return sync.OnceFunc(func() {
		if !timer.Stop() {
			// The timer has already fired. Wait for its report, so that it cannot overwrite the caller's newer report.
			<-done
		}
	})
}

// untilEitherEnds calls a function with a context that ends as soon as ctx or other ends.
func untilEitherEnds(ctx, other context.Context, call func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	unregister := context.AfterFunc(other, cancel)
	defer unregister()
	return call(ctx)
}

func (f *follower) list(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
	return f.kind.Load().list(ctx, options)
}

// watch opens a watch for the reflector. The reflector has stored its list by then, so from this moment the kind is up to date.
func (f *follower) watch(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	stream, err := f.kind.Load().watch(ctx, options)
	if err != nil {
		return nil, watchError{err}
	}
	f.watched = true
	f.endGap()
	f.report(f.resource, nil)
	return stream, nil
}

// watchError wraps an error so that the reflector cannot recognize it, and returns it. The reflector retries some errors itself, with the
// same credentials, and the follower could then never try another reader.
type watchError struct{ error }

// source is the cache.ListerWatcher of a follower.
type source struct{ *cache.ListWatch }

// IsWatchListSemanticsUnSupported makes the reflector begin with a list. A stream would not show when all objects were read.
func (source) IsWatchListSemanticsUnSupported() bool { return true }

// expired reports whether the server has forgotten a version. The next list has a new one.
func expired(err error) bool { return apierrors.IsResourceExpired(err) || apierrors.IsGone(err) }
