// +k8s:openapi-gen=true
// +k8s:deepcopy-gen=package
// +k8s:protobuf-gen=package
// +k8s:openapi-model-package=com.github.fieldplane.fieldplane.apis.scalar

// Package scalar defines the scalar types that both API groups use.
package scalar
