package web

import "time"

// spares are goroutines that have finished a request and wait a moment for the next. A new one would first copy its stack
// several times as it grows.
type spares chan func()

const spareTime = time.Second

// run is the go statement.
func (s spares) run(f func()) {
	select {
	case s <- f:
	default:
		go s.work(f)
	}
}

func (s spares) work(f func()) {
	for idle := time.NewTimer(spareTime); ; {
		f()
		idle.Reset(spareTime)
		select {
		case f = <-s:
		case <-idle.C:
			return
		}
	}
}
