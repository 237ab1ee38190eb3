package v1alpha1

// IsModule reports whether the object is the IOModule with this name.
func (o OverriddenObject) IsModule(name string) bool {
	return o.Kind == OverriddenIOModule && o.Name == name
}
