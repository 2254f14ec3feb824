# Before you edit this sample, read "Change the stored format" in CONTRIBUTING.md.
address: localhost:<port> ["ql"]
data:
  ql:k:counted:
    value: '{"ql":1,"key":"counted","counter":"<us+2h>","retainUntil":<uptime+3h>}'
    expiresAt: <s+3h>
  ql:k:held:
    value: '{"ql":1,"key":"held","owner":"5ec2e7~3600000:web-1","fence":"<us+0h>","expiresAt":<uptime+1h>,"counter":"<us+0h>","retainUntil":<uptime+2h>}'
    expiresAt: <s+2h>
  ql:meta:
    value: ql1 v.<origin>.0.c0ffee 0 33000 single/0/1/30000 localhost:<port>/ql f00d;cafe
  quorum-lock:server:
    value: <random>
