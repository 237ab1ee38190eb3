// Package pki manages the certificates of the installation: the CA and the serving
// certificate in a Secret in the server's namespace, a probe certificate in every
// namespace that needs one, and the CA's certificate in the APIServices.
//
// Keeper runs while the server runs. The other functions are called at the start and by
// controllers. A new CA replaces the old one in steps; between the steps, both are
// trusted (rotation.go).
package pki
