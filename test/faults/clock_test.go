package faults

import (
	"regexp"
	"syscall"
	"testing"
	"time"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// A message that was dated before the clock was set does not fit its signing limit afterwards. It is not signed, but it is no sign of an
// intruder either.
func TestSettingTheClockRaisesNoAlarm(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	if !site.CanHaveSigner(t) {
		t.Skip("only root can become another user")
	}

	s.OwnGenesis = true
	s.UseMovableClock()
	s.Start()
	s.Stop()
	s.MoveBehindSigner()
	s.Start()

	t.Step("while the request waits at a worker", func() {
		setClockDuringRequest(s, func() { signalWorkers(s, syscall.SIGCONT) })
	})

	t.Step("while it waits for a new worker, which never saw the earlier time", func() {
		setClockDuringRequest(s, func() {
			s.Signer.Stop(syscall.SIGKILL)
			s.Signer.Start()
		})
	})
}

var lateAnswer = regexp.MustCompile(`signature attempt failed.* key=issuing`)

// setClockDuringRequest pauses the workers, asks for a certificate, and sets the clock. resume must then bring workers back.
func setClockDuringRequest(s *site.Site, resume func()) {
	client, token := s.Client(), s.Token()
	_, err := s.Issue(client, token, "before.example.org")
	expect.ErrorIs(s.T, "a certificate before", err, nil)

	lateAnswers := func() int { return len(lateAnswer.FindAllString(s.Log.String(), -1)) }
	before := lateAnswers()
	signalWorkers(s, syscall.SIGSTOP)
	overtaken := make(chan error, 1)
	go func() {
		_, err := s.Issue(client, token, "overtaken.example.org")
		overtaken <- err
	}()
	await.Until(s.T, "the request has been sent to a worker", func() bool { return lateAnswers() > before })

	s.SetClock(s.Now().Add(3 * time.Hour))
	resume()
	err = await.Receive(s.T, "the answer", overtaken)
	if err == nil {
		s.T.Error("a certificate that begins three hours ago was signed")
	}
	s.T.Log("the overtaken request:", err)

	await.Until(s.T, "certificates are issued again", func() bool {
		_, err := s.Issue(client, token, "after.example.org")
		return err == nil
	})
	s.Signer.CheckNoRefusal()
}

func signalWorkers(s *site.Site, signal syscall.Signal) {
	for _, pid := range s.Workers() {
		_ = process(pid).Signal(signal) // a ceremony may have ended
	}
}
