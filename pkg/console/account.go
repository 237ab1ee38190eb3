package console

// Account names the users of a page of the shared console: the station and the person who is logged in.
type Account struct {
	Station string `json:"station,omitempty"`
	Person  string `json:"person,omitempty"`
}

// Admission is the response of the shared console to a page that wants to connect.
type Admission struct {
	// Refusal is the reason if the page may not connect.
	Refusal string `json:"refusal,omitempty"`
	// HasProvider is true if persons can log in.
	HasProvider bool `json:"hasProvider,omitempty"`
	// Version is that of the console. The page loads itself again when it changes.
	Version string `json:"version"`
}
