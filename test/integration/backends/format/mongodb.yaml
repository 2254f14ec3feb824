# Before you edit this sample, read "Change the stored format" in CONTRIBUTING.md.
address: localhost:<port> ["quorum_lock","locks"]
data:
  quorum_lock.locks:
    - _id: counted
      v: <random>
      text: '{"ql":1,"key":"counted","counter":"<us+2h>","retainUntil":<ms+3h>}'
      retainUntil: { $date: { $numberLong: <ms+3h> } }
    - _id: held
      retainUntil: { $date: { $numberLong: <ms+2h> } }
      text: '{"ql":1,"key":"held","owner":"5ec2e7~3600000:web-1","fence":"<us+0h>","expiresAt":<ms+1h>,"counter":"<us+0h>","retainUntil":<ms+2h>}'
      v: <random>
    - _id: { ql: meta }
      v: <random>
      text: ql1 d.c0ffee 0 33000 single/1/1/30000 localhost:<port>/quorum_lock/locks f00d;cafe
  shop.accounts:
    - _id: alice
      fence: { $numberInt: "42" }
