package renew

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// launchdJob is where launchd keeps a timer (launchctl(1), launchd.plist(5)).
type launchdJob struct{ domain, target, definition, log string }

func (t timer) launchdJob() launchdJob {
	job := launchdJob{domain: "system"}
	library := "/Library"
	folder := "LaunchDaemons"
	if uid := os.Geteuid(); uid != 0 {
		job.domain = fmt.Sprintf("gui/%d", uid)
		library = filepath.Join(os.Getenv("HOME"), "Library")
		folder = "LaunchAgents"
	}

	job.target = job.domain + "/" + t.name
	job.definition = filepath.Join(library, folder, t.name+".plist")
	job.log = filepath.Join(library, "Logs", t.name+".log")
	return job
}

func (t timer) installLaunchd(ctx context.Context) error {
	job := t.launchdJob()
	if err := writeDefinition(filepath.Dir(job.definition), filepath.Base(job.definition), t.propertyList()); err != nil {
		return err
	}

	_ = run(ctx, "launchctl", "bootout", job.target) // it fails unless an earlier timer is being replaced
	return run(ctx, "launchctl", "bootstrap", job.domain, job.definition)
}

var lastExitCode = regexp.MustCompile(`last exit code = (\d+)`)

// runInLaunchd runs the line once as a job, because macOS denies jobs some of what it allows in a terminal, such as the local network.
func (t timer) runInLaunchd(ctx context.Context, messages io.Writer) error {
	job := t.launchdJob()
	defer func() {
		_ = run(context.WithoutCancel(ctx), "launchctl", "bootout", job.target) // the job may not exist
		log, _ := os.ReadFile(job.log)
		_, _ = messages.Write(log)
		_ = errors.Join(os.Remove(job.definition), os.Remove(job.log))
	}()

	if err := t.installLaunchd(ctx); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	for ; ; time.Sleep(time.Second) {
		state, err := exec.CommandContext(ctx, "launchctl", "print", job.target).Output()
		if err != nil {
			return fmt.Errorf("launchctl print %s: %w", job.target, err)
		}

		switch found := lastExitCode.FindSubmatch(state); {
		case found == nil: // it is still running
		case string(found[1]) == "0":
			return nil
		default:
			return fmt.Errorf("exit status %s; if it cannot reach the local network, run this command with sudo", found[1])
		}
	}
}

func escapeXML(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text)) // a builder cannot fail
	return b.String()
}

func (t timer) propertyList() []byte {
	var arguments strings.Builder
	for _, word := range t.line {
		arguments.WriteString("    <string>" + escapeXML(word) + "</string>\n")
	}

	interval := ""
	if t.every > 0 {
		interval = fmt.Sprintf("<key>StartInterval</key><integer>%d</integer>", t.every/time.Second)
	}

	return fmt.Appendf(nil, `<?xml version="1.0" encoding="UTF-8"?>
<plist version="1.0">
<dict>
  <key>Label</key><string>%s</string>
  <key>WorkingDirectory</key><string>%s</string>
  <key>RunAtLoad</key><true/>
  <key>AbandonProcessGroup</key><true/>
  <key>StandardErrorPath</key><string>%s</string>
  %s
  <key>ProgramArguments</key>
  <array>
%s  </array>
</dict>
</plist>
`, t.name, escapeXML(t.folder), escapeXML(t.launchdJob().log), interval, &arguments)
}
