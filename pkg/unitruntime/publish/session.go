package publish

import (
	"context"
	"errors"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtt"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/queue"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// This file sends a Unit's queued changes over one MQTT connection. After an outage, a consumer (a subscriber, such as a historian) first
// gets the current values, and then the changes that it has missed. The terms are:
//
//	metric    a published tag, or a part of the Unit's state
//	group     the metrics of one ControlModule, or of the Unit itself
//	birth     the messages with the current values of all metrics
//	live      a change from after the last birth
//	backlog   the queued changes from before the last birth, which are replayed as historical
//	block     a piece of the queue with many changes
//	view      the session's copy of the current values, as the consumer knows them

const (
	// batchPeriod is the longest time for which changes are collected for one message.
	batchPeriod = 100 * time.Millisecond
	// maxPayload is the size in bytes above which data is split into several messages.
	maxPayload = 32 << 10
	// rebirthPause is the minimum time between two births. It does not apply after an edit of the published tags.
	rebirthPause = 5 * time.Second
	// The backlog is replayed with at most 20,000 values and 200 messages a second, because brokers drop the messages that a slow
	// subscriber does not take.
	replayCostPerValue   = time.Second / 20_000
	replayCostPerMessage = time.Second / 200
	// valuesPerBlock is the usual size of a replayed block. maxHalvings leaves one value a second. Each recoveryTime undoes one halving.
	valuesPerBlock = 2500
	maxHalvings    = 14
	recoveryTime   = 3 * time.Minute
)

// slowdown counts how often the size and the rate of the replay were halved, because the broker has refused it.
type slowdown struct {
	halvings  int
	refusedAt time.Time
}

func (d *slowdown) at(now time.Time) int {
	return max(d.halvings-int(now.Sub(d.refusedAt)/recoveryTime), 0)
}

// These are the values for the parameter historical.
const (
	asLive    = false
	asHistory = true
)

// format makes the topics and payloads of one connection.
type format interface {
	// will returns the message that the broker publishes when the connection ends, or the zero message for none.
	will() mqtt.Message
	// receive handles a message on a topic to which the format has subscribed.
	receive(mqtt.Message) error
	// start is the first call with a connection.
	start(*sender) error
	// poll returns whether the consumer takes messages now, and whether it has asked for a birth since the last one.
	poll() (ready, rebirth bool)
	// birth sends the current values of all metrics. A consumer needs them before it can use changes.
	birth() error
	// data sends changes of one group. The list may be empty. Live changes are already applied to the view; historical changes never are.
	data(group int, changes []change, historical bool) error
	// caughtUp is called after each batch that leaves no backlog.
	caughtUp() error
	// end is the last call before an orderly disconnection.
	end() error
}

// change is an entry of the queue on its way to the broker.
type change struct {
	queue.Sample
	sourceTime int64
	// index is the position of the metric in the view.
	index int32
	// newUnit and newStatus are true if the engineering unit or the status differs from what the consumer knows.
	newUnit, newStatus bool
}

// sender is the part of a session that a format uses.
type sender struct {
	conn     *mqtt.Conn
	recorder *recorder
	clock    clock.PassiveClock
	view     view
	// buffer is empty, and provides the memory for the next payload.
	buffer []byte
	// messages counts the sent messages. replay resets the count to measure the cost of a replayed block.
	messages int
}

// publish sends a payload that was appended to buffer.
func (s *sender) publish(m mqtt.Message) error {
	s.buffer = m.Payload[:0]
	s.messages++
	return s.conn.Publish(m)
}

// publishAll sends count elements in as few copies of the message m as possible. Each payload starts with begin. add appends element i to
// the payload, and finish appends the ending, for which finishSize bytes are reserved.
func (s *sender) publishAll(m mqtt.Message, count int, begin string, add func(b []byte, i int) []byte, finish func([]byte) []byte) error {
	const finishSize = 16
	limit := min(maxPayload, s.conn.MaxPayload(m.Topic)) - finishSize
	for i := 0; i < count; {
		payload := append(s.buffer, begin...)
		for first := i; i < count; i++ {
			before := len(payload)
			payload = add(payload, i)
			// Leave an element that does not fit to the next message, unless it is the only one.
			if len(payload) > limit && i > first {
				payload = payload[:before]
				break
			}
		}
		m.Payload = finish(payload)
		if err := s.publish(m); err != nil {
			return err
		}
	}
	return nil
}

// session sends the queue over one connection: first a birth, then the live changes in batches, and in between the backlog.
type session struct {
	sender
	format format
	// report is called after each batch. ready is false while the consumer is offline, and the changes stay in the queue.
	report func(ready bool)
	// slowdown belongs to the link, because a refusal ends the session.
	slowdown *slowdown
	// bornAt is the time of the last birth. replayAt is when the next block of the backlog may be sent.
	bornAt, replayAt time.Time

	// These buffers are reused for each block. decoded has all changes of the block, and runs divides decoded by group. grouped has the
	// changes of the group that is being sent.
	decoded, grouped []change
	runs             []groupRun
}

// run publishes until there is an error, or until ctx has ended and the queue is empty.
func (s *session) run(ctx context.Context) error {
	err := s.format.start(&s.sender)
	if err == nil {
		err = s.serve(ctx)
	}
	// If the session was stopped, or only the consumer went offline, the connection still works.
	if err == nil || errors.Is(err, errHostOffline) {
		s.disconnect()
	}
	return err
}

// disconnect tells consumers that the values are no longer current, if a birth was sent, and ends the connection properly.
func (s *session) disconnect() {
	if sentBirth := s.view.layout != nil; sentBirth {
		if err := s.format.end(); err != nil {
			return
		}
	}
	s.conn.Disconnect()
}

// serve sends one batch after another. After ctx has ended, it returns as soon as nothing more can be sent.
func (s *session) serve(ctx context.Context) error {
	// Wake the loop when ctx ends, so that it sends the rest of the queue at once.
	defer context.AfterFunc(ctx, func() { wakeup.Send(s.recorder.queued) })()
	// Wait briefly for retained messages, which show whether Sparkplug's primary host application is online.
	if _, err := s.conn.Wait(batchPeriod, nil); err != nil {
		return err
	}
	for {
		// Check ctx before taking the batch, so that the last batch includes all changes from before the end.
		ending := ctx.Err() != nil
		ready, rebirth := s.format.poll()
		var batch queue.Batch
		var err error
		if ready {
			batch, err = s.sendNext(rebirth, ending)
		}
		// Remove the batch from the queue only after the broker has confirmed it. After a failure, the next session sends it again.
		if err == nil {
			err = s.conn.Confirm()
		}
		if err != nil {
			if now := s.clock.Now(); len(batch.Replay) > 0 && mqtt.MayBeRateLimit(err) {
				*s.slowdown = slowdown{halvings: min(s.slowdown.at(now)+1, maxHalvings), refusedAt: now}
			}
			return err
		}
		s.recorder.confirm(batch)
		s.report(ready)
		drained := !batch.MoreLive && !batch.MoreBacklog
		if ending && drained {
			return nil
		}
		if err := s.await(batch); err != nil {
			return err
		}
	}
}

// await waits until the next batch is due. That depends on what the last batch has left in the queue:
//
//	live changes   no wait
//	only backlog   until the next tick of batchPeriod
//	nothing        until a change is queued, and then until the next tick of batchPeriod
//
// An idle session also returns at each tick of checkPeriod, so that serve keeps the connection alive and notices requests for a birth.
func (s *session) await(last queue.Batch) error {
	if !last.MoreLive && !last.MoreBacklog {
		if queued, err := s.conn.Wait(wakeup.UntilTick(s.clock.Now(), checkPeriod), s.recorder.queued); !queued {
			// Either the tick has come (err is nil), or the connection has failed.
			return err
		}
	}
	pause := wakeup.UntilTick(s.clock.Now(), batchPeriod)
	if last.MoreLive {
		pause = 0
	}
	_, err := s.conn.Wait(pause, nil)
	return err
}

// sendNext sends a birth if one is due, the live changes, and the next part of the backlog. A session that is ending cannot wait for
// rebirthPause.
func (s *session) sendNext(rebirth, ending bool) (queue.Batch, error) {
	now := s.clock.Now()
	if s.birthDue(rebirth, now) || (rebirth && ending) {
		s.bornAt = now
		if sameTarget := s.recorder.snapshot(&s.view); !sameTarget {
			// An edit has changed the target, so this connection gets nothing more.
			return queue.Batch{}, nil
		}
		if err := s.format.birth(); err != nil {
			return queue.Batch{}, err
		}
		// Alarms are events, so the birth does not include them. Send the current alarms separately.
		if err := s.format.data(unitGroup, s.recorder.allAlarms(), asLive); err != nil {
			return queue.Batch{}, err
		}
		// Confirm the birth first, so that its refusal does not slow down the replay.
		if err := s.conn.Confirm(); err != nil {
			return queue.Batch{}, err
		}
	} else if rebirth {
		// Sparkplug allows no data between a request and its birth.
		return queue.Batch{}, nil
	}
	replayDue := !now.Before(s.replayAt)
	batch := s.recorder.next(s.view, replayDue, s.slowdown.at(now))
	for _, block := range batch.Live {
		if err := s.send(block, asLive); err != nil {
			return batch, err
		}
	}
	for _, block := range batch.Replay {
		if err := s.replay(block, now); err != nil {
			return batch, err
		}
	}
	if batch.MoreBacklog {
		return batch, nil
	}
	return batch, s.format.caughtUp()
}

// birthDue reports whether the consumer must get all current values now. requested is true if it has asked for them.
func (s *session) birthDue(requested bool, now time.Time) bool {
	otherLayout, droppedChanges := s.recorder.outdated(s.view)
	if otherLayout {
		// The session is new, or an edit has changed the published tags.
		return true
	}
	consumerLacksValues := requested || droppedChanges
	return consumerLacksValues && now.Sub(s.bornAt) >= rebirthPause
}

// replay sends a block of the backlog as history, and sets the time at which the next block may follow.
func (s *session) replay(block *queue.Block, now time.Time) error {
	s.messages = 0
	if err := s.send(block, asHistory); err != nil {
		return err
	}
	// Delay the next replay by the time that this block costs at the rate limits: 2,500 values cost 125 ms. Count from at most one
	// batchPeriod ago, so that a long pause does not allow a burst.
	if earliest := now.Add(-batchPeriod); s.replayAt.Before(earliest) {
		s.replayAt = earliest
	}
	costPerValue := replayCostPerValue << s.slowdown.at(now)
	s.replayAt = s.replayAt.Add(max(time.Duration(len(s.decoded))*costPerValue, time.Duration(s.messages)*replayCostPerMessage))
	return nil
}
