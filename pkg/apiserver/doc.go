// Package apiserver builds the aggregated API server from k8s.io/apiserver, and runs the controllers in the same process.
//
// Read it in this order:
//
//   - server.go configures the library. groups.go installs the kinds, and plugins.go the admission plugins.
//   - requestlimits.go, requestqueue.go, authorization.go, frontproxy.go and revokedwatches.go check requests.
//   - installation.go makes sure that the store belongs to the host cluster.
//   - controllers.go starts the controllers, which use the API through loopback.go.
//   - registration.go registers the API in the host cluster.
package apiserver
