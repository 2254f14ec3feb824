# Before you edit this sample, read "Change the stored format" in CONTRIBUTING.md.
address: localhost:<port> ["","local","quorum-lock"]
data:
  job paused:
    text:
      {
        S: '{"format":1,"pause":{"pausedAt":"2025-01-20T03:00:00.000Z","label":"alice","revision":1},"runs":[],"server":{}}',
      }
    version: { S: <random> }
  key counted:
    text: { S: '{"ql":1,"key":"counted","counter":"<us+2h>","retainUntil":<ms+3h>}' }
    retainUntil: { N: <s+3h> }
    version: { S: <random> }
  key held:
    text:
      {
        S: '{"ql":1,"key":"held","owner":"5ec2e7~3600000:web-1","fence":"<us+0h>","expiresAt":<ms+1h>,"counter":"<us+0h>","retainUntil":<ms+2h>}',
      }
    retainUntil: { N: <s+2h> }
    version: { S: <random> }
  meta:
    text: { S: ql1 d.c0ffee 30000 0 de9107ed/2.0/<member>/<member>/1 - 0 <ms+0h> length=33000 }
    region: { S: local }
    version: { S: <random> }
