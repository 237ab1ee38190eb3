// Package physical stores the kinds of the group physical.fieldplane.dev, and serves their subresources. It also serves the journal as the
// read-only resource journalrecords (requirement R-04). The files of a kind begin with its name.
package physical
