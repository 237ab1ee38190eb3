package opcua

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gopcua/opcua/ua"
)

// This file creates and deletes the monitored items of a running subscription, so that the server monitors the values that readers (the
// callers of Read) need. The worker calls maintain periodically, and whenever a reader has added an item.

// maintain deletes the items that readers no longer need from the server, and creates the missing items. It returns errObsolete if the
// whole subscription should end, because it is empty or a new reader needs a shorter publishing interval.
func (w *worker) maintain(ctx context.Context, id uint32) error {
	w.mu.Lock()
	w.sweep(time.Now())
	obsolete := w.obsolete
	w.obsolete = nil
	tooSlow := w.publishing() < w.interval
	w.mu.Unlock()

	if tooSlow {
		return errObsolete
	}
	for items := range slices.Chunk(obsolete, w.batch.size) {
		if err := w.session.deleteItems(ctx, id, items, createTimeouts*w.timeout); err != nil {
			return err
		}
	}
	for items, requests := w.takeDue(); len(items) > 0; items, requests = w.takeDue() {
		if err := w.create(ctx, id, items, requests); err != nil {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.byHandle) == 0 {
		return errObsolete
	}
	return nil
}

// takeDue selects the next batch of items to create, and marks them as requested. Each item gets a new handle, which is the number that
// identifies its notifications. The server may not accept all items, so those with the shortest sampling interval go first. These include
// the values of conditions, such as interlocks.
func (w *worker) takeDue() (items []*item, requests []itemRequest) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	for _, it := range w.items {
		if it.due(now) {
			items = append(items, it)
		}
	}
	slices.SortStableFunc(items, func(a, b *item) int { return cmp.Compare(a.wanted, b.wanted) })
	items = items[:min(len(items), w.batch.size)]
	for _, it := range items {
		// Skip 0 after an overflow.
		w.lastHandle = max(w.lastHandle+1, 1)
		it.state = itemRequested
		it.handle = w.lastHandle
		it.asked = it.wanted
		w.byHandle[it.handle] = it
		requests = append(requests, itemRequest{it.attribute, it.handle, it.asked})
	}
	return items, requests
}

// create creates items. If the server refuses an item, its value is fetched with plain reads until the next attempt.
func (w *worker) create(ctx context.Context, id uint32, items []*item, requests []itemRequest) error {
	started := time.Now()
	results, err := w.session.createItems(ctx, id, requests, createTimeouts*w.timeout)
	requestStatus, fromServer := errors.AsType[ua.StatusCode](err)
	concernsItems := meaningOf(requestStatus).responded && requestStatus != ua.StatusBadSubscriptionIDInvalid
	refused := fromServer && concernsItems
	if err != nil && !refused {
		return err
	}
	// Subtract the latency, so that only a slow server shrinks the batch, and not a slow link.
	w.batch.adjust(time.Since(started) - w.session.latency)
	// repeat is true if the server has refused only the size of the request. The items are then requested again at once, in smaller
	// batches.
	repeat := false
	if refused && tooLarge(err) {
		repeat = w.batch.shrink(len(items))
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if !slices.ContainsFunc(w.items, func(it *item) bool { return it.state == itemAbsent && !it.due(now) }) {
		// No refused item waits for a retry, so the last refusal no longer applies.
		w.evidence.refusal = ""
	}
	for i, it := range items {
		status := requestStatus
		if !refused {
			// The request has succeeded, so each item has its own status. Otherwise the status of the request applies to all.
			status = results[i].status
		}
		if !isBad(status) {
			it.begin(results[i], now)
			continue
		}
		w.forget(it, now)
		if !repeat {
			it.deadline = now.Add(itemPause)
			// Use plain reads only after settleWait. By then, the other items have shown whether the server refreshes values only for
			// subscribers.
			it.fallBack(now.Add(settleWait))
			w.evidence.recordRefusal(status)
		}
	}
	return nil
}
