# rails:7.2 with Puma and pg. It is based on Debian 13, because Debian 12 has Rails 6.1.
have rails:7.2 && return
begin trixie
packages rails puma ruby-pg tzdata
finish rails:7.2 debian:13 <<<'ENV LANG=C.UTF-8'
