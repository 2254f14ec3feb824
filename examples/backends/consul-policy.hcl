key_prefix "quorum-lock/" { policy = "write" }
