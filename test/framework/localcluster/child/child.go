// Package child runs the processes of the local cluster. Each process has its own
// process group, ends with its parent and is identified by its pid file.
package child

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Spec describes the process to start.
type Spec struct {
	// Name identifies the process in messages.
	Name string
	Path string
	Args []string
	// Env is the complete environment. If nil, the child inherits the parent's
	// environment.
	Env []string
	Dir string
	// Output receives standard output and standard error.
	Output *os.File
	// PidFile is the path of the pid file, which exists while the process runs. If
	// empty, there is none.
	PidFile string
}

// Process is a started child. It is safe for concurrent use.
type Process struct {
	name    string
	cmd     *exec.Cmd
	pidFile string
	done    chan struct{}
	err     error
}

// Start starts a process.
func Start(spec Spec) (*Process, error) {
	cmd := exec.Command(spec.Path)
	// A multi-call binary selects its program by this name.
	cmd.Args = append([]string{spec.Path}, spec.Args...)
	cmd.Env = spec.Env
	cmd.Dir = spec.Dir
	cmd.Stdout = spec.Output
	cmd.Stderr = spec.Output
	cmd.SysProcAttr = sysProcAttr()
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("starting %s: %w", spec.Name, err)
	}
	p := &Process{name: spec.Name, cmd: cmd, pidFile: spec.PidFile, done: make(chan struct{})}
	if p.pidFile != "" {
		if err := WritePidFile(p.pidFile, cmd.Process.Pid); err != nil {
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
			_ = cmd.Wait()
			return nil, err
		}
	}
	go func() {
		p.err = cmd.Wait()
		// Kill processes that the child left in its process group.
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		if p.pidFile != "" {
			_ = os.Remove(p.pidFile)
		}
		close(p.done)
	}()
	return p, nil
}

// Name returns the name from the Spec.
func (p *Process) Name() string { return p.name }

// Pid returns the process id.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Done returns a channel that is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// ExitCode waits for the process and returns its exit code, or 128 + signal if a
// signal ended it.
func (p *Process) ExitCode() int {
	<-p.done
	state := p.cmd.ProcessState
	if state == nil {
		return -1
	}
	if ws, ok := state.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return 128 + int(ws.Signal())
	}
	return state.ExitCode()
}

// Err waits for the process and returns an error unless its exit code is 0.
func (p *Process) Err() error {
	<-p.done
	if p.err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", p.name, p.err)
}

// Signal sends sig to the process, but not to its process group.
func (p *Process) Signal(sig syscall.Signal) {
	select {
	case <-p.done:
	default:
		_ = p.cmd.Process.Signal(sig)
	}
}

// Kill kills the process group.
func (p *Process) Kill() {
	select {
	case <-p.done:
	default:
		_ = syscall.Kill(-p.Pid(), syscall.SIGKILL)
	}
}

// Stop sends SIGTERM and waits for the process to end. It kills the process group
// after grace, or as soon as hurry is done.
func (p *Process) Stop(hurry context.Context, grace time.Duration) {
	if grace > 0 {
		p.Signal(syscall.SIGTERM)
		timer := time.NewTimer(grace)
		defer timer.Stop()
		select {
		case <-p.done:
			return
		case <-timer.C:
		case <-hurry.Done():
		}
	}
	p.Kill()
	<-p.done
}

// WritePidFile records pid and the start time of the process. The start time detects
// a pid that the system has reused for another process.
func WritePidFile(path string, pid int) error {
	start, err := startTime(pid)
	if err != nil {
		// A process that has already ended needs no pid file.
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("pid file: %w", err)
	}
	if err := os.WriteFile(path, fmt.Appendf(nil, "%d %s\n", pid, start), 0o600); err != nil {
		return fmt.Errorf("pid file: %w", err)
	}
	return nil
}

// Alive returns the pid from a pid file if that process still runs, otherwise 0.
func Alive(path string) int {
	content, err := os.ReadFile(path)
	if err != nil {
		return 0
	}
	pidText, start, _ := strings.Cut(strings.TrimSpace(string(content)), " ")
	pid, err := strconv.Atoi(pidText)
	if err != nil || pid <= 1 {
		return 0
	}
	if now, err := startTime(pid); err != nil || now != start {
		return 0
	}
	return pid
}

// startTime returns the start time of a process in clock ticks since boot (field 22
// of /proc/<pid>/stat). It returns an error for a zombie.
func startTime(pid int) (string, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return "", err
	}
	// The command name is in parentheses and can contain any character.
	end := bytes.LastIndexByte(stat, ')')
	if end < 0 {
		return "", errors.New("unexpected format of /proc/<pid>/stat")
	}
	fields := strings.Fields(string(stat[end+1:]))
	const (
		state = 0
		start = 19
	)
	if len(fields) <= start {
		return "", errors.New("unexpected format of /proc/<pid>/stat")
	}
	if fields[state] == "Z" || fields[state] == "X" {
		return "", errors.New("process has ended")
	}
	return fields[start], nil
}

// Tail returns the last lines of a log file, for error messages.
func Tail(path string, lines int) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	const most = 16 << 10
	if size, err := f.Seek(0, io.SeekEnd); err == nil && size > most {
		_, _ = f.Seek(size-most, io.SeekStart)
	} else {
		_, _ = f.Seek(0, io.SeekStart)
	}
	content, _ := io.ReadAll(f)
	all := strings.Split(strings.TrimRight(string(content), "\n"), "\n")
	if len(all) > lines {
		all = all[len(all)-lines:]
	}
	return strings.Join(all, "\n")
}
