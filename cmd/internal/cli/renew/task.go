package renew

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"golang.org/x/text/encoding/unicode"
)

// installTask passes the task as XML, because the flag /tr of schtasks takes at most 262 characters (Windows commands, "schtasks create").
func (t timer) installTask(ctx context.Context) error {
	text, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().Bytes(t.taskXML())
	if err != nil {
		return err
	}

	// In the user's temporary folder, a program without administrator's rights could change what SYSTEM is to run.
	folder, err := os.MkdirTemp(filepath.Dir(t.line[0]), "chancery-task-")
	if err != nil {
		return fmt.Errorf("%w; run the command as administrator", err)
	}
	defer os.RemoveAll(folder)
	if err := writeDefinition(folder, "task.xml", text); err != nil {
		return err
	}

	if err := run(ctx, "schtasks", "/create", "/f", "/tn", t.name, "/xml", filepath.Join(folder, "task.xml")); err != nil {
		return fmt.Errorf("%w; run the command as administrator", err)
	}
	return nil
}

// awaitTask is a PowerShell script that runs a task and exits with its result. The results 0x41301, 0x41303 and 0x41325 mean running, not
// yet run, and queued (Win32 API, "Task Scheduler error and success constants").
const awaitTask = `$ErrorActionPreference = 'Stop'; Start-ScheduledTask -TaskName '%[1]s'; $end = (Get-Date).AddMinutes(11); ` +
	`do { Start-Sleep 1; $result = (Get-ScheduledTaskInfo -TaskName '%[1]s').LastTaskResult } ` +
	`while ($result -in 0x41301, 0x41303, 0x41325 -and (Get-Date) -lt $end); ` +
	`if ($result -ne 0) { Write-Output $result; exit 1 }`

// runAsTask runs the line once as a task, because SYSTEM has other rights, drives and variables than the user.
func (t timer) runAsTask(ctx context.Context) error {
	if err := t.installTask(ctx); err != nil {
		return err
	}

	out, err := exec.CommandContext(ctx, "powershell", "-NoProfile", "-NonInteractive", "-Command", fmt.Sprintf(awaitTask, t.name)).
		CombinedOutput()
	if err != nil {
		err = fmt.Errorf("the task's result is %s (%w); SYSTEM must be able to reach the server, to replace the files, and to run the "+
			"reload command in %s", bytes.TrimSpace(out), err, t.folder)
	}
	return errors.Join(err, run(context.WithoutCancel(ctx), "schtasks", "/delete", "/f", "/tn", t.name))
}

// beforeQuote matches the backslashes that must be doubled in a quoted argument (Microsoft C, "Parsing C command-line arguments").
var beforeQuote = regexp.MustCompile(`(\\*)("|$)`)

func quoteForWindows(word string) string {
	escaped := beforeQuote.ReplaceAllStringFunc(word, func(found string) string {
		backslashes, isQuote := strings.CutSuffix(found, `"`)
		if isQuote {
			return backslashes + backslashes + `\"`
		}
		return backslashes + backslashes
	})
	return `"` + escaped + `"`
}

// taskXML follows the Task Scheduler Schema. S-1-5-18 is the local system.
func (t timer) taskXML() []byte {
	var arguments []string
	for _, word := range t.line[1:] {
		arguments = append(arguments, quoteForWindows(word))
	}

	trigger := ""
	if t.every > 0 {
		trigger = fmt.Sprintf("<TimeTrigger><Repetition><Interval>PT%dM</Interval></Repetition>"+
			"<StartBoundary>%s</StartBoundary></TimeTrigger>", t.every/time.Minute, time.Now().UTC().Format(time.RFC3339))
	}

	return fmt.Appendf(nil, `<?xml version="1.0" encoding="UTF-16"?>
<Task version="1.2" xmlns="http://schemas.microsoft.com/windows/2004/02/mit/task">
  <Triggers>%s</Triggers>
  <Principals>
    <Principal id="System"><UserId>S-1-5-18</UserId></Principal>
  </Principals>
  <Settings>
    <DisallowStartIfOnBatteries>false</DisallowStartIfOnBatteries>
    <StartWhenAvailable>true</StartWhenAvailable>
    <ExecutionTimeLimit>PT10M</ExecutionTimeLimit>
  </Settings>
  <Actions Context="System">
    <Exec><Command>%s</Command><Arguments>%s</Arguments><WorkingDirectory>%s</WorkingDirectory></Exec>
  </Actions>
</Task>
`, trigger, escapeXML(t.line[0]), escapeXML(strings.Join(arguments, " ")), escapeXML(t.folder))
}
