cp doc.ansible play.yaml
LC_ALL=C.UTF-8 ansible-playbook play.yaml < /dev/null
serves etc/ssl/www.pem www.example.internal
