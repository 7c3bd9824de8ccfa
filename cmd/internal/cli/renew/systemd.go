package renew

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"chancery/internal/plaintext"
)

func (t timer) installSystemd(ctx context.Context) error {
	if _, err := os.Stat("/run/systemd/system"); err != nil { // sd_booted(3)
		return fmt.Errorf("systemd is not running; add this line with crontab -e: %s", t.cronLine())
	}

	folder := "/etc/systemd/system"
	scope := "--system"
	if os.Geteuid() != 0 {
		config, err := os.UserConfigDir()
		if err != nil {
			return err
		}
		folder = filepath.Join(config, "systemd", "user")
		scope = "--user"

		if err := enableLinger(ctx); err != nil {
			return fmt.Errorf("it would run only while you are logged in: %w; run this command with sudo", err)
		}
	}

	service, schedule := t.systemdUnits()
	if err := writeDefinition(folder, t.name+".service", service); err != nil {
		return err
	}
	if err := writeDefinition(folder, t.name+".timer", schedule); err != nil {
		return err
	}
	if err := run(ctx, "systemctl", scope, "daemon-reload"); err != nil {
		return err
	}
	return run(ctx, "systemctl", scope, "enable", "--now", t.name+".timer")
}

// enableLinger keeps the user's timers running after logout (loginctl(1)).
func enableLinger(ctx context.Context) error {
	uid := strconv.Itoa(os.Geteuid())
	state, _ := exec.CommandContext(ctx, "loginctl", "show-user", uid, "--property=Linger").Output() // enabling it says what is wrong
	if strings.TrimSpace(string(state)) == "Linger=yes" {
		return nil
	}
	return run(ctx, "loginctl", "enable-linger", uid)
}

// cronLine follows crontab(5), in which a percent sign would end the command.
func (t timer) cronLine() string {
	var words []string
	for _, word := range t.line {
		words = append(words, plaintext.ShellQuote(word))
	}
	command := fmt.Sprintf("cd %s && %s >/dev/null", plaintext.ShellQuote(t.folder), strings.Join(words, " "))

	minutes := fmt.Sprintf("*/%d", t.every/time.Minute)
	if t.every == time.Hour {
		minutes = strconv.Itoa(time.Now().Minute()) // so that not all hosts ask at the full hour
	}
	return minutes + " * * * * " + strings.ReplaceAll(command, "%", `\%`)
}

// systemdQuoting follows systemd.syntax(7), "Quoting", and systemd.service(5), "Command lines".
var systemdQuoting = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`, "%", "%%", "$", "$$")

// systemdUnits lets a service survive that the reload command has started.
func (t timer) systemdUnits() (service, schedule []byte) {
	var words []string
	for _, word := range t.line {
		words = append(words, `"`+systemdQuoting.Replace(word)+`"`)
	}

	service = fmt.Appendf(nil, `[Unit]
Description=Renew a certificate with Chancery

[Service]
Type=oneshot
KillMode=process
TimeoutStartSec=10min
WorkingDirectory=%s
ExecStart=%s
`, strings.NewReplacer("%", "%%", "\n", " ").Replace(t.folder), strings.Join(words, " "))

	schedule = fmt.Appendf(nil, `[Unit]
Description=Renew a certificate with Chancery

[Timer]
OnActiveSec=1min
OnUnitInactiveSec=%d
RandomizedDelaySec=%d

[Install]
WantedBy=timers.target
`, t.every/time.Second, t.every/time.Second/10)
	return service, schedule
}
