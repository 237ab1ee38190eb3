package publish

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtt"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// flushTimeout is how long a stopped link may still send its queue. A runtime that takes over waits equally long before it connects.
	flushTimeout = 2 * time.Second
	// The pause after a failure doubles from firstPause to maxPause. A connection that lasts for stableAfter resets it.
	firstPause  = time.Second
	maxPause    = 16 * time.Second
	stableAfter = time.Minute
	// takeoverPause replaces maxPause while another runtime may have taken over the Unit. See mayRetry.
	takeoverPause = 5 * time.Minute
)

// These are the states of a link that has not failed. They have the type of a failure, because each state is a reason and a message.
var (
	connecting = &mqtt.Error{Reason: v1alpha1.ReasonBrokerConnecting, Message: "the runtime is connecting"}
	connected  = &mqtt.Error{Reason: v1alpha1.ReasonBrokerConnected, Message: "the runtime publishes"}
)

// link keeps a connection to one broker. After a failure, it connects again with a growing pause.
type link struct {
	*Publisher
	target target
	// stop ends the link within flushTimeout. ended is closed after that.
	stop  context.CancelFunc
	ended chan struct{}
	// state is connecting, connected or the last failure.
	state atomic.Pointer[mqtt.Error]
	// smallPackets is set once a connection has failed after a large message. The broker may have a size limit that it does not announce,
	// so later connections split their data into small messages. Only the link's goroutine uses this field.
	smallPackets bool
	slowdown     slowdown
}

func (p *Publisher) startLink(t target, delay time.Duration) *link {
	ctx, stop := context.WithCancel(context.Background())
	l := &link{Publisher: p, target: t, stop: stop, ended: make(chan struct{})}
	l.state.Store(connecting)
	go func() {
		defer close(l.ended)
		if delay == 0 || wakeup.Wait(ctx, p.options.Clock, delay, nil) {
			l.run(ctx)
		}
	}()
	return l
}

func (l *link) hasEnded() bool {
	select {
	case <-l.ended:
		return true
	default:
		return false
	}
}

func (l *link) run(ctx context.Context) {
	clock := l.options.Clock
	var pause time.Duration
	for ctx.Err() == nil {
		began := clock.Now()
		var accepted bool
		err := panics.Catch(func() error { return l.connect(ctx, &accepted) })
		if ctx.Err() != nil {
			return
		}
		failure, known := errors.AsType[*mqtt.Error](err)
		if !known {
			l.options.Log.Error(err, "Publishing has failed", "stack", panics.Stack(err))
			failure = &mqtt.Error{Reason: v1alpha1.ReasonBrokerUnreachable, Message: err.Error()}
		}
		l.state.Store(failure)
		if clock.Since(began) >= stableAfter {
			pause = 0
		}
		// Double the pause up to takeoverPause. mayRetry cuts it to maxPause unless another runtime may have taken over.
		pause = min(max(2*pause, firstPause), takeoverPause)
		// Ask mayRetry every second (firstPause), because its response changes when the contact with the API server returns.
		for failedAt := clock.Now(); wakeup.Wait(ctx, clock, firstPause, nil); {
			if mayRetry(failure.Reason, accepted, l.options.Unit().InContact, pause, clock.Since(failedAt)) {
				break
			}
		}
	}
}

// mayRetry reports whether to connect again. reason is that of the last failure, and waited is the time since then. accepted is true if the
// broker had accepted the failed connection. inContact is true if the runtime is in contact with the API server.
//
// A runtime without that contact cannot know whether another runtime has taken over its Unit. Both have the same client ID, and a broker
// closes the older connection with an ID. So if the old runtime kept reconnecting, it would keep disconnecting its successor.
func mayRetry(reason string, accepted, inContact bool, pause, waited time.Duration) bool {
	mayBeDisplaced := accepted && !inContact
	switch {
	case !mayBeDisplaced || reason == v1alpha1.ReasonPrimaryHostOffline:
		// No other runtime is suspected. If Sparkplug's primary host went offline, this runtime has closed the connection itself.
		return waited >= min(pause, maxPause)
	// The broker has reported another client with the same ID. Stay disconnected until the contact with the API server returns.
	case reason == v1alpha1.ReasonSessionTakenOver:
		return false
	default:
		// Wait for the long pause, because another runtime may have displaced this one. Some brokers give no reason, and none does in
		// MQTT 3.1.1.
		return waited >= pause
	}
}

// connect runs one session. It sets accepted when the broker has accepted it.
func (l *link) connect(ctx context.Context, accepted *bool) error {
	// The connection has its own context, alive, so that it can outlast ctx. While connecting, the end of ctx still aborts at once.
	alive, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	unregisterAbort := context.AfterFunc(ctx, abort)
	format := l.newFormat()
	conn, err := mqtt.Connect(alive, mqtt.Options{
		Broker: l.target.broker, Version: l.target.version, ClientID: cmp.Or(l.target.clientID, l.name()),
		CredentialsKey: l.target.credentialsKey, Chosen: mqtt.Names{Topic: l.target.topic, ClientID: l.target.clientID},
		Credentials: l.options.Credentials, Dial: l.options.Dial, Will: format.will, Receive: format.receive, SmallPackets: l.smallPackets,
	})
	unregisterAbort()
	if err != nil {
		return err
	}
	defer conn.Close()
	*accepted = true
	// From now on, abort only flushTimeout after the end of ctx, so that the session can send its queue.
	unregisterAbort = context.AfterFunc(ctx, func() {
		wakeup.Wait(alive, l.options.Clock, flushTimeout, nil)
		abort()
	})
	defer unregisterAbort()
	s := session{format: format, report: l.setReady, slowdown: &l.slowdown}
	s.sender = sender{conn: conn, recorder: l.recorder, clock: l.options.Clock, view: view{target: l.target}}
	err = s.run(ctx)
	l.smallPackets = l.smallPackets || conn.MayExceedLimit()
	return err
}

// setReady sets the state of an open connection, which is ready unless it waits for Sparkplug's primary host (its main consumer).
func (l *link) setReady(ready bool) {
	if ready {
		l.state.Store(connected)
	} else {
		l.state.Store(errHostOffline)
	}
}

// name is the default client ID, and the beginning of the topics of JSON.
func (l *link) name() string { return "fieldplane/" + l.options.Namespace + "/" + l.target.unit }

func (l *link) newFormat() format {
	if l.target.topic != "" {
		return &telemetry{topic: l.target.topic}
	}
	if l.target.format == v1alpha1.PublishJSON {
		return &plainJSON{prefix: l.name()}
	}
	return &sparkplug{namespace: l.options.Namespace, target: l.target, now: l.options.Clock, nextBdSeq: &l.nextBdSeq}
}
