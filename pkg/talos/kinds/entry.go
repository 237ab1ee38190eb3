// Package kinds has everything that fieldplane must know about each kind of document in a Talos configuration (requirement L-13).
//
// table.go has one entry for each kind. A field of the main document that a kind replaces has no decisions of its own: Of translates it
// into the field of that kind.
package kinds

// Main is the kind of the main document, which has the sections machine and cluster.
const Main = "v1alpha1"

// Entry has the decisions about one kind. Rules, Mark and Values are required.
type Entry struct {
	Kind string
	// Since is the minor version of the first Talos that knows the kind.
	Since int
	// Replaces lists the parts of the main document that have the same meaning.
	Replaces []Alias
	// Ordered is true if the order of the kind's documents has an effect.
	Ordered bool

	// Rules decide what a change does to a running machine.
	Rules Rules
	// Mark warns approvers of settings that can run code, give access or erase data.
	Mark   Mark
	Values Values
	// SecretFlag is the boolean field with which the author of a document declares its Free values secret.
	SecretFlag string
	// DecidedBy is set if no patch may change the fields.
	DecidedBy Source
	// Formats are the fields whose values decide which disks Talos formats for a volume. Each includes all paths below it.
	Formats []string
	// Except has other decisions for some fields. For each decision, the first row that sets it applies.
	Except []Row
}

// Alias maps a path of the main document, Old, to the field that replaces it. If several aliases match, the longest Old applies.
type Alias struct {
	Old string
	// New is a field of the kind, or "" for the whole document. It begins with /NAME if it is in one named document.
	New string
}

// Row has decisions about some fields of a kind.
type Row struct {
	// Names limits the row to the documents with these names.
	Names []string
	// Fields are paths without brackets. Each includes all paths below it, and * stands for any text. Nil stands for all fields.
	Fields []string
	// Containing limits the row to values that contain one of these texts. Such a row sets only Since.
	Containing []string
	// Since is the minor version of the first Talos that knows the fields, if they are newer than their kind.
	Since     int
	Rules     Rules
	Mark      Mark
	Values    Values
	DecidedBy Source

	// Claim and IsSet apply only to the fields themselves, not to paths below them.
	Claim Claim
	// IsSet is true for lists in which a repeated item has no effect. Repeats do matter in arguments, rules, filters and files.
	IsSet bool
}

// Mark is the mark of a setting in the review of a machine. The API's ReviewMark explains the values.
type Mark string

// The marks.
const (
	NoMark   Mark = "none"
	Manifest Mark = "Manifest"
	Pod      Mark = "Pod"
	File     Mark = "File"
	Image    Mark = "Image"
	Access   Mark = "Access"
	Disk     Mark = "Disk"
)

// Values decides who may see the values of a field.
type Values string

const (
	// Public values have a fixed meaning that is not secret.
	Public Values = "public"
	// Free values can contain anything. Their author may put them into an inline patch, but the server never shows them on its own.
	Free Values = "free"
	// Secret values are passwords, keys and tokens.
	Secret Values = "secret"
)

// Source is where the value of a protected field comes from. No patch may add, change or remove such a field.
type Source string

// The sources.
const (
	Bundle   Source = "the cluster's secrets bundle"
	Endpoint Source = "the cluster's spec.controlPlaneEndpoint"
	Role     Source = "the machine's spec.role"
	Install  Source = "the machine's spec.install"
	Talos    Source = "Talos itself"
)

// Claim is a name or an address that a field gives to its machine, and that can conflict with other machines.
type Claim string

// The claims.
const (
	Hostname       Claim = "host name"
	Address        Claim = "address"
	AnycastAddress Claim = "anycast address"
	VirtualAddress Claim = "virtual address"
)
