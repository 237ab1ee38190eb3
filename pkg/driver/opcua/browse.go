package opcua

import (
	"bytes"
	"cmp"
	"context"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/siderolabs/gen/xslices"
)

// Nodes and references for browsing (OPC 10000-5).
const (
	nodeObjects               = 85
	nodeMaxBrowseContinuation = 2735
	nodeMaxNodesPerRead       = 11705
	nodeMaxNodesPerBrowse     = 11710
	referenceHierarchical     = 33
	referenceHasSubtype       = 45
	referenceHasProperty      = 46
	classObject               = 1
	classVariable             = 2
	resultMask                = 1 | 4 | 8 // ReferenceTypeId, NodeClass, BrowseName
	maxReferencesPerNode      = 1000
	maxRoundsWithoutReference = 3
	// A request of a browser may take browseTimeoutFactor times the timeout of the IOModule.
	browseTimeoutFactor = 5
	// minBrowseResult and minReference are lower limits for the encoded sizes in bytes.
	minBrowseResult = 9
	minReference    = 14
	// maxReferences limits the references that are kept at once. maxBrowsed limits the bytes of all browse results. Longer lists are
	// truncated. A server with 10,000 variables needs about 5 MiB.
	maxReferences = 2 * maxVisited
	maxBrowsed    = 48 << 20
	// maxDescribed limits the bytes of all descriptions in the same way.
	maxDescribed = 32 << 20
)

// reference is a reference from a node to another one of the same server.
type reference struct {
	kind   nodeID
	target nodeID
	name   string
	class  uint32
}

// browser follows the references between the nodes of a server, in batches.
//
// If a node has many references, the server returns one page and a continuation point, with which BrowseNext gets the next page. A session
// has few continuation points, so only one browser may use it at a time.
type browser struct {
	session *session
	timeout time.Duration
	// browse and read are the sizes of Browse and Read requests.
	browse batch
	read   batch
	// maxPoints is the number of continuation points of the server, or 0 if unknown.
	maxPoints int
	// pageSize is the smallest number of references after which the server returned a continuation point, or 0. If a result has this many
	// references and no continuation point, the server may have run out of them.
	pageSize int
	// incomplete is the number of nodes with missing references.
	incomplete int
	// kept is the number of references in memory.
	kept int
	// keepAll is true if attributes returns full values, instead of passing them through compact.
	keepAll bool
	// bytesBefore is how many bytes the session had received when the browser was created.
	bytesBefore int
}

func newBrowser(s *session, timeout time.Duration) *browser {
	return &browser{
		session: s, timeout: browseTimeoutFactor * timeout, bytesBefore: s.receivedBytes(),
		browse: newBatch(firstBrowse, 0), read: newBatch(firstRead, 0),
	}
}

// receivedBytes returns how many bytes the server has sent for this browser.
func (b *browser) receivedBytes() int { return b.session.receivedBytes() - b.bytesBefore }

// learnLimits reads the server's limits. A server without these nodes has no limits.
func (b *browser) learnLimits(ctx context.Context) (err error) {
	nodesPerBrowse, err := b.session.limit(ctx, nodeMaxNodesPerBrowse, b.timeout)
	if err != nil {
		return err
	}
	nodesPerRead, err := b.session.limit(ctx, nodeMaxNodesPerRead, b.timeout)
	if err != nil {
		return err
	}
	continuationPoints, err := b.session.limit(ctx, nodeMaxBrowseContinuation, b.timeout)
	if err != nil {
		return err
	}
	b.browse = newBatch(firstBrowse, nodesPerBrowse)
	b.read = newBatch(firstRead, nodesPerRead)
	b.maxPoints = int(min(continuationPoints, maxBatch))
	return nil
}

// attributes reads attributes in batches. Servers count attributes, not nodes.
func (b *browser) attributes(ctx context.Context, all []attribute) ([]sample, error) {
	samples := make([]sample, 0, len(all))
	err := inBatches(ctx, &b.read, all, func(attributes []attribute) error {
		part, err := b.session.read(ctx, attributes, b.timeout)
		if err == nil && b.receivedBytes() > maxBrowsed+maxDescribed {
			return b.session.malformed("more than %d MiB to describe the channels", (maxBrowsed+maxDescribed)>>20)
		}
		for _, s := range part {
			if !b.keepAll {
				s.value = compact(s.value)
			}
			samples = append(samples, s)
		}
		return err
	})
	return samples, err
}

// maxDescription is the maximum length of a string that describes a channel. maxDimensions is the maximum length of an array.
const (
	maxDescription = 4096
	maxDimensions  = 64
)

// compact removes data that no description of a channel needs, because thousands of values are kept at once.
func compact(value any) any {
	switch v := value.(type) {
	case string:
		if len(v) > maxDescription {
			return nil
		}
	case []byte, variant, sample:
		return nil
	case nodeID:
		if len(v.Text) > maxIdentifier {
			return nil
		}
	case extensionObject:
		if len(v.body) > maxDescription || len(v.encoding.Text) > maxIdentifier {
			return nil
		}
		// Clone the body, so that the whole message is not kept in memory.
		return extensionObject{encoding: v.encoding, body: bytes.Clone(v.body)}
	case []any:
		if len(v) > maxDimensions {
			return nil
		}
		// Keep the length of an array, but of its elements only uint32, which is the type of array dimensions.
		slimmed := make([]any, len(v))
		for i, element := range v {
			if n, ok := element.(uint32); ok {
				slimmed[i] = n
			}
		}
		return slimmed
	}
	return value
}

// references returns the forward hierarchical references of each node. A node that may not be browsed has none.
func (b *browser) references(ctx context.Context, nodes []nodeID) ([][]reference, error) {
	b.kept = 0
	result := make([][]reference, len(nodes))
	indices := make([]int, len(nodes))
	for i := range indices {
		indices[i] = i
	}
	// If the server runs out of continuation points, browse again only as many nodes at once as it has points, and then one at a time.
	// So there are up to three passes. The second uses the same batch as the first, after restrict has made it smaller.
	oneAtATime := &batch{size: 1, limit: 1}
	for _, size := range []*batch{&b.browse, &b.browse, oneAtATime} {
		var retries []int
		err := inBatches(ctx, size, indices, func(part []int) error {
			missed, err := b.browseOnce(ctx, nodes, part, result)
			if len(missed) > 0 && b.maxPoints > 0 {
				size.restrict(b.maxPoints)
			}
			retries = append(retries, missed...)
			return err
		})
		if err != nil || len(retries) == 0 {
			return result, err
		}
		size.restrict(max(1, b.maxPoints))
		indices = retries
	}
	b.incomplete += len(indices)
	return result, nil
}

// full reports whether no more references can be kept.
func (b *browser) full() bool { return b.kept >= maxReferences || b.receivedBytes() > maxBrowsed }

// point is a continuation point: the index of its node among the browsed nodes, and the opaque value from the server.
type point struct {
	index int
	value []byte
}

// browseOnce sends one Browse and the BrowseNext requests that complete it. A server has few continuation points and may refuse any other
// Browse until they are used or released. retries are the nodes that must be browsed again in smaller batches.
// For each i in indices, browseOnce stores the references of nodes[i] in result[i].
func (b *browser) browseOnce(ctx context.Context, nodes []nodeID, indices []int, result [][]reference) (retries []int, err error) {
	if b.full() {
		b.incomplete += len(indices)
		return nil, nil
	}
	parents := xslices.Map(indices, func(index int) nodeID { return nodes[index] })
	d, err := b.session.request(ctx, browseRequest(parents, ua.BrowseDescription{
		BrowseDirection: ua.BrowseDirectionForward,
		ReferenceTypeID: ua.NewTwoByteNodeID(referenceHierarchical),
		IncludeSubtypes: true,
		NodeClassMask:   classObject | classVariable,
	}), b.timeout)
	if err != nil {
		return nil, err
	}
	pages := &pagedResults{browser: b, references: result, missed: map[int]bool{}, continued: map[int]bool{}}
	defer func() {
		if err != nil {
			b.release(ctx, pages.points)
		}
	}()
	if n := d.count(minBrowseResult); n != len(indices) {
		return nil, b.session.malformed("%d browse results for %d nodes", n, len(indices))
	}
	for _, index := range indices {
		result[index] = nil
		if err := pages.add(d, index); err != nil {
			return nil, err
		}
	}
	if err := pages.fetchRest(ctx); err != nil {
		return nil, err
	}
	for _, index := range indices {
		// Browse a node again if its result may be cut off, because the other nodes of the request may have taken all continuation points.
		mayBeCut := len(indices) > 1 && pages.endsAfterFullPage(index)
		if pages.missed[index] || mayBeCut {
			retries = append(retries, index)
		}
	}
	return retries, nil
}

// pagedResults collects the results of one Browse and its BrowseNext requests, by the index of the node.
type pagedResults struct {
	browser    *browser
	references [][]reference
	// points are the continuation points that are not used yet.
	points []point
	// missed are the nodes for which the server had no continuation point, and continued those that got one.
	missed, continued map[int]bool
}

// add decodes one page of the node with an index.
func (r *pagedResults) add(d *decoder, index int) error {
	b := r.browser
	status, continuation, references := d.browseResult()
	if d.err != nil {
		return b.session.malformed("references")
	}
	if isBad(status) {
		if code := status & statusCodeMask; code == ua.StatusBadNoContinuationPoints || code == ua.StatusBadContinuationPointInvalid {
			r.missed[index] = true
		}
		return nil
	}
	if capacity := maxReferences - b.kept; len(references) > capacity {
		references = references[:capacity:capacity]
		b.incomplete++
	}
	b.kept += len(references)
	r.references[index] = append(r.references[index], references...)
	if continuation != nil {
		r.points = append(r.points, point{index, continuation})
		r.continued[index] = true
		if n := len(references); n > 0 {
			b.pageSize = min(cmp.Or(b.pageSize, n), n)
		}
	}
	return nil
}

// fetchRest sends BrowseNext requests until no continuation point is left.
func (r *pagedResults) fetchRest(ctx context.Context) error {
	b := r.browser
	for emptyRounds := 0; len(r.points) > 0; {
		before, after, err := r.fetchNextPages(ctx)
		if err != nil {
			return err
		}
		if after > before {
			emptyRounds = 0
		} else {
			emptyRounds++
		}
		// Tolerate a few empty pages for each open continuation point. A server that sends more of them would never finish.
		if emptyRounds > maxRoundsWithoutReference*(1+len(r.points)) {
			return b.session.malformed("endless continuation points")
		}
		if after > maxVisited || b.full() {
			b.release(ctx, r.points)
			r.points = nil
			b.incomplete++
		}
	}
	return nil
}

// fetchNextPages sends one BrowseNext request. It returns how many references the nodes of that request have before and after it.
func (r *pagedResults) fetchNextPages(ctx context.Context) (before, after int, err error) {
	b := r.browser
	n := min(len(r.points), max(1, b.browse.size))
	requested := r.points[:n]
	d, err := b.session.request(ctx, browseNextRequest(requested), b.timeout)
	if err != nil {
		return 0, 0, err
	}
	if d.count(minBrowseResult) != n {
		return 0, 0, b.session.malformed("wrong number of continued results")
	}
	r.points = r.points[n:]
	for _, p := range requested {
		before += len(r.references[p.index])
		if err := r.add(d, p.index); err != nil {
			return 0, 0, err
		}
		after += len(r.references[p.index])
	}
	return before, after, nil
}

// endsAfterFullPage reports whether a node has got exactly one full page, but no continuation point.
func (r *pagedResults) endsAfterFullPage(index int) bool {
	fullPage := r.browser.pageSize > 0 && len(r.references[index]) == r.browser.pageSize
	return fullPage && !r.continued[index]
}

// release releases unused continuation points, even if ctx has ended.
func (b *browser) release(ctx context.Context, points []point) {
	if len(points) == 0 || b.session.failure() != nil {
		return
	}
	// Wait only for the plain timeout of the IOModule.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), b.timeout/browseTimeoutFactor)
	defer cancel()
	request := browseNextRequest(points)
	request.ReleaseContinuationPoints = true
	_, _ = b.session.request(ctx, request, b.timeout)
}

// browseNextRequest asks for the next page at each continuation point.
func browseNextRequest(points []point) *ua.BrowseNextRequest {
	request := &ua.BrowseNextRequest{}
	for _, p := range points {
		request.ContinuationPoints = append(request.ContinuationPoints, p.value)
	}
	return request
}

// browseResult decodes one result of Browse or BrowseNext. It skips references to other servers.
func (d *decoder) browseResult() (status ua.StatusCode, continuation []byte, references []reference) {
	status = d.status()
	continuation = bytes.Clone(d.bytes())
	n := d.count(minReference)
	references = make([]reference, 0, min(n, maxReferencesPerNode))
	for range n {
		// One at a time, because gopcua's form of a reference is 20 times as large as its encoding.
		var described ua.ReferenceDescription
		if !d.decode(&described) {
			return status, nil, nil
		}
		r := reference{
			kind:   nodeIDOf(described.ReferenceTypeID),
			target: nodeIDOf(described.NodeID.NodeID),
			name:   clip(textOf(described.BrowseName.Name), maxName),
			class:  uint32(described.NodeClass),
		}
		local := described.NodeID.NamespaceURI == "" && described.NodeID.ServerIndex == 0
		if local && max(len(r.target.Text), len(r.kind.Text)) <= maxIdentifier {
			references = append(references, r)
		}
	}
	return status, continuation, references
}

// maxIdentifier is the maximum length of a NodeId's identifier (OPC 10000-3, 8.2.4).
const maxIdentifier = 4096
