package config

import (
	"errors"
	"os"
	"os/user"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// identity is a user of this machine with all groups.
type identity struct {
	uid, gid   int
	groups     []int
	name, home string
}

func lookupIdentity(uid int) (id identity, err error) {
	u, err := user.LookupId(strconv.Itoa(uid))
	if err != nil {
		return id, err
	}

	id = identity{uid: uid, name: u.Username, home: u.HomeDir}
	if id.gid, err = strconv.Atoi(u.Gid); err != nil {
		return id, err
	}

	groups, err := u.GroupIds()
	if err != nil {
		return id, err
	}
	for _, text := range groups {
		group, err := strconv.Atoi(text)
		if err != nil {
			return id, err
		}
		id.groups = append(id.groups, group)
	}
	return id, nil
}

// switchUser gives the process a user's rights, all groups included, and drops root's.
func switchUser(uid int) error {
	to, err := lookupIdentity(uid)
	if err != nil {
		return err
	}

	// Groups first: afterwards the process may no longer change them. Go does each for all threads.
	if err := errors.Join(syscall.Setgroups(to.groups), syscall.Setgid(to.gid), syscall.Setuid(to.uid)); err != nil {
		return err
	}
	return to.setEnvironment()
}

func (id identity) setEnvironment() error {
	// SoftHSM looks for its settings below HOME.
	return errors.Join(os.Setenv("HOME", id.home), os.Setenv("USER", id.name), os.Setenv("LOGNAME", id.name))
}

// switchToBothUsers drops root's rights for the rights of two users. An operator's command writes the database, which belongs to the
// server, and starts HSM processes, which belong to the signer. Linux keeps credentials for each thread (credentials(7)). So one thread
// becomes the signer's user, and is used for nothing but [operator.run], and all others become the server's.
//
// A program that those threads start is the server's alone, because execve(2) overwrites the saved user ID. And an intruder with
// the server's user cannot trace this process, because its IDs differ (ptrace(2)).
func switchToBothUsers(serverUID, signerUID int) (*operator, error) {
	server, err := lookupIdentity(serverUID)
	if err != nil {
		return nil, err
	}
	signer, err := lookupIdentity(signerUID)
	if err != nil {
		return nil, err
	}
	run := ownThread()

	// The calls of package syscall change all threads, and abort the process unless they succeed on each. So they come while every
	// thread is still root. The saved user ID is what lets the one thread take its last step.
	steps := []func() error{
		func() error { return errors.Join(syscall.Setgroups(server.groups), syscall.Setgid(server.gid)) },
		func() error { return run(signer.setGroupsOfThread) },
		func() error { return syscall.Setresuid(server.uid, server.uid, signer.uid) },
		func() error { return run(func() error { return setIDsOfThread(unix.SYS_SETRESUID, signer.uid) }) },
		server.setEnvironment,
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return nil, err
		}
	}
	return &operator{run: run, home: signer.home}, nil
}

// lendThread gives one thread to the signer's user for good, and leaves all others to root.
func lendThread(signerUID int) (*operator, error) {
	signer, err := lookupIdentity(signerUID)
	if err != nil {
		return nil, err
	}

	run := ownThread()
	if err := run(signer.setGroupsOfThread); err != nil {
		return nil, err
	}
	if err := run(func() error { return setIDsOfThread(unix.SYS_SETRESUID, signer.uid) }); err != nil {
		return nil, err
	}

	return &operator{run: run, home: signer.home}, nil
}

// ownThread returns a function that makes its calls one after the other, on a thread that runs nothing else. Go never clones a
// locked thread, so what is changed there stays there.
func ownThread() func(func() error) error {
	calls := make(chan func())
	go func() {
		runtime.LockOSThread()
		for call := range calls {
			call()
		}
	}()

	return func(do func() error) error {
		result := make(chan error)
		calls <- func() { result <- do() }
		return <-result
	}
}

func (id identity) setGroupsOfThread() error {
	// Unlike the function in package syscall, this function changes only the calling thread.
	if err := unix.Setgroups(id.groups); err != nil {
		return err
	}
	return setIDsOfThread(unix.SYS_SETRESGID, id.gid)
}

// setIDsOfThread sets the real, effective and saved ID of the calling thread, by setresuid(2) or setresgid(2).
func setIDsOfThread(call uintptr, id int) error {
	if _, _, errno := unix.RawSyscall(call, uintptr(id), uintptr(id), uintptr(id)); errno != 0 {
		return errno
	}
	return nil
}
