# Before you edit this sample, read "Change the stored format" in CONTRIBUTING.md.
address: localhost:<port> ["","quorum-lock"]
data:
  quorum-lock/keys/88/98e2a8552492475c01aa61898fe4cacf5f9e50f9a35cb3bbeeffdf32b07bf6: '{"ql":1,"key":"counted","counter":"<us+2h>","retainUntil":<ms+3h>}'
  quorum-lock/keys/c2/0dea4d876b5b8fb0a1814b43017030cea6d4ac30b2d9ae71b404d2faba49b5: '{"ql":1,"key":"held","owner":"5ec2e7~3600000:web-1","fence":"<us+0h>","expiresAt":<ms+1h>,"counter":"<us+0h>","retainUntil":<ms+2h>}'
  quorum-lock/meta: ql1 d.c0ffee 0 33000 single/1/1/30000 localhost:<port>//quorum-lock f00d;cafe
  quorum-lock/meta/<seal>: ql1 d.c0ffee 0 33000 single/1/1/30000 localhost:<port>//quorum-lock f00d;cafe
  quorum-lock/server: <random>
