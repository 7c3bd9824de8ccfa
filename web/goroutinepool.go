package web

import "time"

// goroutinePool reuses goroutines: a goroutine that has finished a request waits a moment for the next. A new goroutine would first copy
// its stack several times as it grows.
type goroutinePool chan func()

const poolIdleTime = time.Second

// run calls f in an idle goroutine, or else in a new goroutine.
func (p goroutinePool) run(f func()) {
	select {
	case p <- f:
	default:
		go p.work(f)
	}
}

func (p goroutinePool) work(f func()) {
	idle := time.NewTimer(poolIdleTime)
	for {
		f()
		idle.Reset(poolIdleTime)
		select {
		case f = <-p:
		case <-idle.C:
			return
		}
	}
}
