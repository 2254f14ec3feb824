memcached -M -F -m 512
