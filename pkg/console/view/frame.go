package view

// Frame is what every page shows.
type Frame struct {
	Site  string   `json:"site"`
	Sites []string `json:"sites"`
	User  string   `json:"user"`
	// Account is set in the shared console.
	Account *Account `json:"account,omitempty"`
	// Cluster is the context of the kubeconfig, and Clusters are all of them.
	Cluster  string   `json:"cluster,omitempty"`
	Clusters []string `json:"clusters,omitempty"`
	// Ready is false until the objects were read once.
	Ready bool `json:"ready"`
	// Empty is true if the site has no equipment at all. Its name may be mistyped.
	Empty        bool `json:"empty,omitempty"`
	Annunciation `tstype:",extends"`
	Abnormal     AbnormalUnits `json:"abnormal"`
	// AlarmsProblem is the reason if the alarms are not known, or may be out of date.
	AlarmsProblem string `json:"alarmsProblem,omitempty"`
	// Denied has the kinds that the user may not read.
	Denied []string `json:"denied,omitempty"`
	Outage *Outage  `json:"outage,omitempty"`
}

// Outage is the time since when the page may be out of date, and the reason.
type Outage struct {
	Since   int64  `json:"since"`
	Message string `json:"message"`
}

// Account names the users of a page of the shared console: the station and the person who is logged in.
type Account struct {
	Station string `json:"station,omitempty"`
	Person  string `json:"person,omitempty"`
}

// Annunciation is what every page shows and sounds of the alarms. It only counts the shelved ones.
type Annunciation struct {
	// Active and Returned count the alarms of each priority. Unacknowledged counts the active ones that wait for an operator.
	Active         [priorities]int `json:"active"`
	Returned       [priorities]int `json:"returned"`
	Unacknowledged [priorities]int `json:"unacknowledged"`
	Shelved        int             `json:"shelved,omitempty"`
	// Sound is the priority that the page sounds, or 0.
	Sound int `json:"sound,omitempty"`
	// Newest is the newest unacknowledged alarm. Screen readers announce it.
	Newest string `json:"newest,omitempty"`
	// Banner is the most urgent unacknowledged alarm, else the most urgent one that is still active.
	Banner *Alarm `json:"banner,omitempty"`
}
