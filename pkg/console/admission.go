package console

// Admission is the response of the shared console to a page that wants to connect.
type Admission struct {
	// Refusal is the reason if the page may not connect.
	Refusal string `json:"refusal,omitempty"`
	// HasProvider is true if persons can log in.
	HasProvider bool `json:"hasProvider,omitempty"`
	// Version is that of the console. The page loads itself again when it changes.
	Version string `json:"version"`
}
