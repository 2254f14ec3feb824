# Before you edit this sample, read "Change the stored format" in CONTRIBUTING.md.
address: localhost:<port> [0,"ql"]
data:
  ql:meta:
    value: ql1 v.<origin>.0.c0ffee 0 33000 single/0/1/30000 localhost:<port>/0/ql f00d;cafe
  ql:{:counted}:f:
    value: <us+2h>
    expiresAt: <ms+3h>
  ql:{:held}:f:
    value: <us+0h>
    expiresAt: <ms+2h>
  ql:{:held}:l:
    value: 5ec2e7~3600000:web-1|<us+0h>
    expiresAt: <ms+1h>
  "{held}:quorum-lock-mark:held":
    value: "42"
    expiresAt: <ms+1h>
