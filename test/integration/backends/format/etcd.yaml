# Before you edit this sample, read "Change the stored format" in CONTRIBUTING.md.
address: localhost:<port> ["ql"]
data:
  ql/f/counted:
    value: <us+2h>
    leasedUntil: <ms+3h>
  ql/f/held:
    value: <us+0h>
    leasedUntil: <ms+2h>
  ql/l/held:
    value: <us+0h> 5ec2e7~3600000:web-1
    leasedUntil: <ms+1h>
  ql/meta:
    value: ql1 d.<origin>.c0ffee 0 33000 single/1/1/30000 localhost:<port>/ql f00d;cafe
  quorum-lock/server:
    value: <random>
