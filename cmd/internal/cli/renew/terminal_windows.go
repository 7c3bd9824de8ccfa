package renew

import "syscall"

func withoutTerminal() *syscall.SysProcAttr { return nil }
