package runtimeapi

// WriteRequest asks the runtime to write users' values. The runtime refuses it with 409 unless the current desired state is for the same
// UID, its state allows the writes, and there is no local decision.
type WriteRequest struct {
	UID string `json:"uid"`
	// Revision of the Unit when the server accepted the writes. If the Unit was held or stopped since and then started again, the request
	// is too old and refused. 0 disables this check.
	Revision int64      `json:"revision,omitempty"`
	Writes   []TagWrite `json:"writes"`
}

// TagWrite is a value to write, in engineering units as text.
type TagWrite struct {
	TagKey
	Value string `json:"value"`
}

// WriteResult is the result of a TagWrite. The results are in the order of the request.
type WriteResult struct {
	TagKey
	// Done: the device confirmed the value. Uncertain: the device may or may not have it. Neither: the value was not sent, or the device
	// refused it.
	Done      bool   `json:"done,omitempty"`
	Uncertain bool   `json:"uncertain,omitempty"`
	Reason    string `json:"reason,omitempty"`
	Message   string `json:"message,omitempty"`
	// Previous is the value that the runtime last read or wrote before, in engineering units. It is empty if there is none.
	Previous string `json:"previous,omitempty"`
}

// WriteResponse is the response to a WriteRequest.
type WriteResponse struct {
	Results []WriteResult `json:"results"`
}
