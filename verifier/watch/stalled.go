package watch

import (
	"maps"
	"slices"
	"time"

	"chancery/verifier/watch/webhook"
)

// maxOpen is how long an intent may lack its outcome before it is reported without one. The log has a rule about that too, but it goes by
// the server's dates, which could keep an intent young for ever. So this goes by the watch's own clock.
const maxOpen = 2 * time.Minute

// openIntent is what the watch knows of an intent without an outcome.
type openIntent struct {
	Seen     time.Time `json:"seen"`
	Reported bool      `json:"reported,omitzero"`
}

// reportStalled reports the intents that have been open for too long, once each. The caller saves the position.
func (w *Watch) reportStalled() error {
	now := time.Now().UTC()
	var open map[uint64]openIntent

	for _, index := range slices.Sorted(maps.Keys(w.memory.Intents)) {
		intent, known := w.position.Open[index]
		if !known {
			intent.Seen = now
		}

		if !intent.Reported && now.Sub(intent.Seen) > maxOpen {
			intent.Reported = true
			if err := w.emit(webhook.Normal, w.memory.Stalled(w.Ledger, index, now, &w.Filter)...); err != nil {
				return err
			}
		}

		if open == nil {
			open = map[uint64]openIntent{}
		}
		open[index] = intent
	}

	w.position.Open = open
	return nil
}
