package console

import (
	"context"
	"net/http"
	"time"

	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/feed"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// silenceTimeout is the time after which a page that does not respond is closed.
const silenceTimeout = 10 * time.Second

// Visit has the users of one page of the shared console: a station, a person who has logged in, or both.
//
// The page shows what the station may read, or without one what the person may read. A person at a station acts with their own roles.
type Visit struct {
	Station *Visitor
	Person  *Visitor
	// Login is that of the person.
	Login PersonLogin
}

// Visitor is a user of the cluster.
type Visitor struct {
	Name string
	// Target has the credentials of the user. Its namespace is the site that the page shows first. The station and the person must use the
	// same network connections, because the console pings the cluster, and so finds dead connections, only as one of them.
	frontend.Target
}

// PersonLogin is the login of a person.
type PersonLogin interface {
	// Context ends with the login.
	Context() context.Context
	// Touch restarts the idle timeout.
	Touch()
	End()
}

// Replica has what the pages of a shared console share: one copy of each site.
type Replica struct {
	frontend.Timers
	feeds feed.Feeds
}

// Serve begins a WebSocket and serves a page on it, until the page or the context ends.
// Serve also returns when the cluster no longer accepts the station, or without one the person.
func (replica *Replica) Serve(ctx context.Context, v Visit, w http.ResponseWriter, r *http.Request) {
	socket, err := upgrade(w, r)
	if err != nil {
		return
	}
	// Close the connection if the browser stops answering the session's pings. A tablet that is out of range closes no connection.
	extendDeadline := func(string) error { return socket.SetReadDeadline(time.Now().Add(silenceTimeout)) }
	_ = extendDeadline("")
	socket.SetPongHandler(extendDeadline)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	all := &visitors{Visit: v}
	// The viewer is the user whose permissions decide what the page shows.
	viewer := v.Station
	if v.Station == nil {
		viewer = v.Person
		// Without a station, the page closes when the login ends.
		unregister := context.AfterFunc(v.Login.Context(), cancel)
		defer unregister()
	} else if v.Person != nil {
		// At a station, the page stays open after the login has ended. Only the lookups of the person's permissions stop.
		personCtx, stop := context.WithCancel(v.Login.Context())
		defer stop()
		all.person = newCluster(personCtx, replica.Timers, v.Person.Target)
	}
	shown := newCluster(ctx, replica.Timers, viewer.Target)
	shown.refused = cancel
	shown.shared = &replica.feeds
	go shown.run()
	// Ignore the error, because the connection on which it could be reported is closed.
	_ = (&session{cluster: shown, all: &clusters{selected: shown}, page: socket, visitors: all}).run(ctx)
	// The shared cache of the site may be watching with this page's credentials. Withdraw them before the caller closes the connections.
	cancel()
	shown.reading.Wait()
}

// visitors tracks who uses a page of the shared console. In the local console of the kubectl plugin, the session has a nil *visitors, so
// all methods accept a nil receiver.
type visitors struct {
	Visit
	// person is set only if the page has both a station and a person. It looks up the permissions of the person, and reads no objects.
	person *cluster
}

// loggedIn reports whether a person is logged in now.
func (v *visitors) loggedIn() bool {
	hasPerson := v != nil && v.Person != nil
	return hasPerson && v.Login.Context().Err() == nil
}

// personAtStation reports whether the page belongs to a station at which a person is logged in now.
func (v *visitors) personAtStation() bool {
	return v.loggedIn() && v.person != nil
}

func (v *visitors) account() *view.Account {
	if v == nil {
		return nil
	}
	account := &view.Account{}
	if v.Station != nil {
		account.Station = v.Station.Name
	}
	if v.loggedIn() {
		account.Person = v.Person.Name
	}
	return account
}

// handle ends the login for the request LogOut, and restarts its idle timeout for the request Touched.
func (v *visitors) handle(request Request) {
	switch {
	case !v.loggedIn():
	case request.LogOut:
		v.Login.End()
	default:
		v.Login.Touch()
	}
}

// leaveSite stops following the site that the page leaves. Each followed site needs watches and a cache, so a page could otherwise exhaust
// the console by visiting many sites.
func (v *visitors) leaveSite(shown *cluster, from, to string) {
	if v == nil || from == to {
		return
	}
	shown.forget(from)
	if v.person != nil {
		v.person.forget(from)
	}
}

// addPermissions returns a snapshot with the permissions of the person at a station. Of the station's own permissions, it keeps only those
// that usersFor still uses: to stop and to read.
func (v *visitors) addPermissions(s *snapshot.Site) *snapshot.Site {
	if !v.personAtStation() {
		return s
	}
	// Follow no kinds, because only the permissions of the person are needed.
	ofPerson, _ := v.person.followKinds(s.Namespace, nil).Snapshot()
	ofStation := access.Permissions{access.Command: s.Permissions[access.Command], access.Channels: s.Permissions[access.Channels]}
	return s.WithPermissions(ofStation.Plus(ofPerson.Permissions))
}

// usersFor returns the users as whom an action is tried, in order. viewer is the station, or the only user of the page. A person at a
// station acts under their own name. But a login must never prevent a stop, so the station sends a stop command if the person's request is
// refused or takes too long.
func (v *visitors) usersFor(action *Action, viewer frontend.Target) []frontend.Target {
	switch {
	case !v.personAtStation() || action.reads():
		return []frontend.Target{viewer}
	case action.stops():
		return []frontend.Target{v.Person.Target, viewer}
	default:
		return []frontend.Target{v.Person.Target}
	}
}
