// Usage: slow-disk FILE COMMAND...
//
// Runs a command on a disk whose flushes take as many milliseconds as FILE says at that moment. It answers every fsync and
// fdatasync of the command and its descendants itself, without flushing. Reads stay quick, and commits still share a flush.
// Unlike a preloaded library, this also works for servers that are written in Go. It needs Linux 5.19.
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

// A signal must not cut a flush short. Older headers lack the name.
#define WAIT_KILLABLE_RECV (1 << 5)

static int listener;
static pid_t child;
static const char *delay_file;

static int delay_ms(void) {
  int ms = 0;
  FILE *file = fopen(delay_file, "r");
  if (file == NULL) return 0;
  if (fscanf(file, "%d", &ms) != 1) ms = 0;
  fclose(file);
  return ms;
}

static void *answer(void *request) {
  usleep(1000 * delay_ms());
  struct seccomp_notif_resp reply = {.id = ((struct seccomp_notif *)request)->id};
  ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &reply);
  free(request);
  return NULL;
}

static void exit_with_child(int signal_number) {
  int status;
  if (waitpid(child, &status, WNOHANG) > 0) _exit(WIFEXITED(status) ? WEXITSTATUS(status) : 1);
}

static int intercept_flushes(void) {
  struct sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fsync, 2, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fdatasync, 1, 0),
      BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET, SECCOMP_RET_USER_NOTIF),
  };
  struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  return syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER | WAIT_KILLABLE_RECV, &filter);
}

int main(int count, char **args) {
  if (count < 3) return fputs("usage: slow-disk FILE COMMAND...\n", stderr), 64;
  delay_file = args[1];
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if ((listener = intercept_flushes()) < 0) return perror("seccomp"), 2;

  signal(SIGCHLD, exit_with_child);
  if ((child = fork()) == 0) {
    close(listener);
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    execvp(args[2], args + 2);
    return perror(args[2]), 127;
  }

  for (;;) {
    pthread_t thread;
    struct seccomp_notif *request = calloc(1, sizeof *request);
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, request) != 0) free(request);
    else if (pthread_create(&thread, NULL, answer, request) == 0) pthread_detach(thread);
  }
}
