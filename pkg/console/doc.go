// Package console serves the operator console: one page with the state of a site, with the user's own permissions. The plugin
// serves it to one user. The subpackage shared serves it to a control room.
//
//	cluster → feed (one copy of a site) → snapshot (one moment, for one user's access) → view (rows for the page)
//	→ session (changes over a WebSocket)
//
// feed, snapshot, access and view are subpackages. This package has the sessions, which also follow the tags and journal records of their
// page. The page in web/ shows the views and sends actions, which use pkg/frontend, as the plugin's commands do. Alarms are the server's:
// the console only groups them.
//
// A site is a namespace. A station is a screen of a control room with its own ServiceAccount. A person can log in, also at a station.
//
// The exported types are the messages of the page, except those in local.go and visitors.go. hack/update-console.sh generates
// web/src/model.ts from them, and from those of view.
package console
