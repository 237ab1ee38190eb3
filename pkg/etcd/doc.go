// Package etcd runs the embedded store of the API server: one etcd member in this
// process. It listens on unix sockets in a directory that only this user can access.
//
// # Order
//
// Start the store before the API server and close it after the server. Do not use the
// server's context for it: when that context ends, the remaining requests still need
// the store.
//
// # When the store is full
//
// Above Options.QuotaBytes, etcd raises the NOSPACE alarm and refuses all writes
// except deletes. Check then returns an error, and the server is not ready. To
// recover, restart the server. At its start, it compacts the history and defragments
// the file. If the file is then smaller than the quota, it disarms the alarm.
// Otherwise, restart the server with a larger quota (--embedded-etcd-quota-bytes) and
// delete objects that you do not need.
//
// # When the disk is full
//
// etcd cannot continue after a failed write. The process then ends with a DiskFullError,
// also at each start, until the disk has space again. No acknowledged write is lost.
//
// # Snapshots
//
// SaveSnapshot and Restore use the snapshot format of etcd, with its checksum. A
// restored store continues at a much higher revision, and all revisions before are
// compacted. Therefore clients of the lost store read all objects again and never see
// an older state as a newer one. Mark shows the controllers that the objects are old.
package etcd
