package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorilla/websocket"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// beatEvery is the longest time without a message. A page that hears nothing for longer shows that its values are old.
	beatEvery = time.Second
	// sendTimeout is the longest time to send a message.
	sendTimeout = 5 * time.Second
	// maxRequest is the size of the largest request of a page.
	maxRequest = 64 << 10
	// maxStreams is the number of Units whose values a page can show at once. A screen of 3840 × 2160 has space for so many tiles.
	maxStreams = 200
	// maxActions is the number of actions of a page that may wait for the cluster. Stop commands are counted separately.
	maxActions = 100
)

// Request is a message of the page. Only one of its fields is set.
type Request struct {
	// Show begins a view.
	Show *Place `json:"show,omitempty"`
	// VisibleUnits has the Units whose values the page shows now.
	VisibleUnits []string `json:"visibleUnits,omitempty"`
	// Do is an action of the user.
	Do *Action `json:"do,omitempty"`
	// Silence stops the sound of the alarms that the page has.
	Silence bool `json:"silence,omitempty"`
	// Older adds older records to the view "journal".
	Older bool `json:"older,omitempty"`
	// Touched reports that a person has used the page, and LogOut ends the person's login. Only the shared console uses them.
	Touched bool `json:"touched,omitempty"`
	LogOut  bool `json:"logOut,omitempty"`
}

// Place is where the user is in the console: a site, and one of its views.
type Place struct {
	// Cluster is a context of the kubeconfig; the default is the selected one.
	Cluster string    `json:"cluster,omitempty"`
	Site    string    `json:"site"`
	View    view.Page `json:"view"`
	// Item is the Unit of the view "unit".
	Item string `json:"item,omitempty"`
	// Filter selects the records of the view "journal".
	Filter *view.Filter `json:"filter,omitempty"`
	// Zone is the time zone of the browser, such as Europe/Berlin.
	Zone string `json:"zone,omitempty"`
	// Number counts the places that the page has requested. From it, the page recognizes the view of a place that it has left.
	Number int64 `json:"number,omitempty"`
}

// location returns the time zone of the browser. If this computer does not know it, it returns its own.
func (p Place) location() *time.Location {
	if zone, err := time.LoadLocation(p.Zone); err == nil {
		return zone
	}
	return time.Local
}

// session serves one open page over its WebSocket. It receives Requests, and sends an Update when an object, a tag or the journal changes.
type session struct {
	// cluster is the cluster that the page shows now. all has the clusters to which it can switch.
	*cluster
	all  *clusters
	page *websocket.Conn
	// sent remembers what the page already has, so that an update contains only the changes.
	sent pageState
	// visitors is who uses this page if the console runs as a shared service: an enrolled screen (station), a logged-in person, or both. It
	// is nil in the local console of the kubectl plugin. Its methods can be called on nil.
	visitors *visitors
	// waitingStops counts the HOLD, STOP and ABORT commands that wait for the cluster, and waitingOthers all other actions. They are
	// separate, so that a flood of other actions cannot block a HOLD.
	waitingStops, waitingOthers atomic.Int32
	actions                     sync.WaitGroup
	// turns has the commands and writes that may be unfinished, the oldest first.
	turns []*turn
	// began is when the page connected. It is the real time, like the deadlines of the connection.
	began time.Time

	// place is the current view. reader provides the objects of its site, which is a namespace.
	place        Place
	zone         *time.Location
	reader       *reader
	visibleUnits []string
	// streams has the tags of the visible Units.
	streams map[string]*stream
	// journal follows the records that the view shows.
	journal tails
	// annunciator decides whether the page sounds an alarm.
	annunciator view.Annunciator
	// wake receives a signal when a tag or the journal has changed.
	wake chan struct{}
}

// run serves the page until it is closed.
func (s *session) run(ctx context.Context) error {
	defer s.actions.Wait()
	defer s.page.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	requests := make(chan Request)
	ended := make(chan error, 1)
	go func() { ended <- s.receive(ctx, requests) }()
	s.began = time.Now()
	s.streams = map[string]*stream{}
	s.wake = make(chan struct{}, 1)
	// Wait for the first request, which selects the view.
	select {
	case first := <-requests:
		if err := s.show(ptr.Deref(first.Show, Place{})); err != nil {
			return err
		}
	case err := <-ended:
		return err
	case <-ctx.Done():
		return nil
	}
	defer s.stopView()
	return s.serveEvents(ctx, requests, ended)
}

// serveEvents handles one event at a time, until the context ends or the connection closes, which the channel ended reports.
//
// An event does not update the view directly. It only schedules an update, so that a burst of changes becomes one message. The urgency of
// the event decides how soon that update is due.
func (s *session) serveEvents(ctx context.Context, requests <-chan Request, ended <-chan error) error {
	replies := make(chan Reply)
	beats, stop := s.Ticks(beatEvery)
	defer stop()
	// changed is closed when an object of the site changes. Each update returns a new channel.
	var changed <-chan struct{}
	schedule := updateSchedule{timer: time.NewTimer(0)}
	defer schedule.timer.Stop()
	for {
		var err error
		urgency := afterChange
		select {
		case <-ctx.Done():
			return nil
		case err := <-ended:
			return err
		case <-schedule.timer.C:
			schedule.markFired()
			if changed, err = s.update(); err != nil {
				return err
			}
			continue // An update is the only event that does not schedule another update.
		case <-changed:
			// The channel stays closed. Ignore it until update returns a new one.
			changed = nil
		case <-s.wake:
			// A tag or the journal has changed.
		case <-beats:
			err = s.beat()
		case reply := <-replies:
			err = s.send(Update{Reply: &reply})
		case request := <-requests:
			urgency = afterRequest
			err = s.handle(ctx, request, replies)
		}
		if err != nil {
			return err
		}
		schedule.request(urgency)
	}
}

// beat pings the browser, and sends a heartbeat from which the page knows that its connection works.
func (s *session) beat() error {
	if err := s.page.WriteControl(websocket.PingMessage, nil, time.Now().Add(sendTimeout)); err != nil {
		return err
	}
	return s.send(Update{Beat: new(s.roundTrip().Milliseconds()), Uptime: time.Since(s.began).Milliseconds()})
}

// receive reads requests until the page is closed.
func (s *session) receive(ctx context.Context, requests chan<- Request) error {
	for {
		_, text, err := s.page.ReadMessage()
		if err != nil {
			return nil // The page was closed.
		}
		var request Request
		if err := json.Unmarshal(text, &request); err != nil {
			return err
		}
		select {
		case requests <- request:
		case <-ctx.Done():
			return nil
		}
	}
}

// handle handles a request. After an error, the page is closed and connects again.
func (s *session) handle(ctx context.Context, request Request, replies chan<- Reply) error {
	switch {
	case request.Show != nil:
		return s.show(*request.Show)
	case request.Do != nil:
		return s.startAction(ctx, request.Do, replies)
	case request.Touched || request.LogOut:
		s.visitors.handle(request)
	case request.Silence:
		s.annunciator.Silence()
		// Forget the frame, so that the next update sends it again. That is needed because the page has edited its own copy of the frame to
		// stop the sound.
		s.sent.frame = ""
	case request.Older:
		if s.place.View == view.PageJournal && s.journal.listed != nil {
			s.journal.listed.extend()
		}
	default:
		// This is the default case, because an empty list of visible Units is a valid request too.
		s.visibleUnits = request.VisibleUnits
	}
	return nil
}

// startAction executes an action in the background, and delivers its result on replies.
func (s *session) startAction(ctx context.Context, action *Action, replies chan<- Reply) error {
	action.Site = cmp.Or(action.Site, s.place.Site)
	if action.Command != nil && len(action.Command.Typed) > 0 && !action.stops() {
		// Use the snapshot, because a slow read could delay a start beyond its expiry.
		site, _ := s.reader.Snapshot()
		if err := action.readTyped(site.Units[action.Command.Unit]); err != nil {
			return s.send(Update{Reply: new(replyOf(action, nil, err))})
		}
	}
	waiting := &s.waitingOthers
	if action.stops() {
		waiting = &s.waitingStops
	}
	count := waiting.Add(1)
	if count > maxActions {
		waiting.Add(-1)
		return s.send(Update{Reply: &Reply{ID: action.ID, Outcome: OutcomeNotSent, Error: "Too many actions wait for the cluster."}})
	}
	// Copy these fields, because the page may switch to another site or cluster while the action runs.
	timers := s.Timers
	users := s.visitors.usersFor(action, s.Target)
	run := s.inOrder(action, func(ctx context.Context, timers frontend.Timers) (any, error) {
		return action.runAs(ctx, timers, action.Site, users)
	})
	s.actions.Go(func() {
		defer waiting.Add(-1)
		result, err := run(ctx, timers)
		select {
		case replies <- replyOf(action, result, err):
		case <-ctx.Done():
		}
	})
	return nil
}

// show switches the page to another view, which may be in another site or cluster.
func (s *session) show(at Place) error {
	chosen, err := s.all.get(at.Cluster)
	if err != nil {
		return errors.Join(err, s.send(Update{Refusal: prose.Sentence(frontend.FirstLine(err))}))
	}
	s.cluster = chosen
	at.Site = cmp.Or(at.Site, s.Namespace)
	s.stopView()
	s.visitors.leaveSite(s.cluster, s.place.Site, at.Site)
	s.place = at
	s.zone = at.location()
	s.visibleUnits = nil
	s.reader = s.cluster.follow(at.Site)
	s.journal = s.followJournal()
	s.sent.forgetView()
	return nil
}

// update sends what changed, and returns a channel that is closed at the next change of an object.
func (s *session) update() (<-chan struct{}, error) {
	current, changed := s.reader.Snapshot()
	// Add the permissions of the person who is logged in at a station.
	current = s.visitors.addPermissions(current)
	s.followTags(current)
	now := s.Clock.Now().In(s.zone)
	firstUpdateOfView := s.sent.rows == nil
	// advance returns how the frame and the view differ from what was last sent.
	frame := s.frame(current, s.annunciator.Update(current))
	frame.Abnormal = view.AbnormalUnitsOf(current, now)
	frame.Account = s.visitors.account()
	update, err := s.sent.advance(frame, func() view.View { return s.view(current, now) })
	if err != nil {
		return nil, err
	}
	if firstUpdateOfView {
		update.Place = &s.place
	}
	if update.empty() {
		return changed, nil
	}
	return changed, s.send(update)
}

// view returns what the page shows now.
func (s *session) view(current *snapshot.Site, now time.Time) view.View {
	switch s.place.View {
	case view.PageUnit:
		return view.Unit(current, s.place.Item, s.streams[s.place.Item].tags,
			s.journal.listed.records(), s.journal.states.records(), s.journal.writes.records(), now)
	case view.PageAlarms:
		return view.Alarms(current, now)
	case view.PageJournal:
		filter := ptr.Deref(s.place.Filter, view.Filter{})
		listed, reports := s.journal.journalRecords(filter)
		return view.Journal(listed, reports, filter, now.Location())
	case view.PageMachines:
		return view.Machines(current)
	case view.PageDevices:
		return view.Devices(current, now)
	default:
		tags := map[string]view.Tags{}
		for unit, stream := range s.streams {
			tags[unit] = stream.tags
		}
		return view.Plant(current, tags, s.valuesProblem(), now)
	}
}

func (s *session) send(message any) error {
	// Use the real time, because the deadline of a connection does not follow s.Clock.
	if err := s.page.SetWriteDeadline(time.Now().Add(sendTimeout)); err != nil {
		return err
	}
	return s.page.WriteJSON(message)
}

// stopView stops following the tags and the journal records of the current view.
func (s *session) stopView() {
	for _, stream := range s.streams {
		stream.stop()
	}
	clear(s.streams)
	if s.journal.stop != nil {
		s.journal.stop()
	}
}

// wakeUp makes the session update its page. Any goroutine may call it.
func (s *session) wakeUp() {
	wakeup.Send(s.wake)
}
