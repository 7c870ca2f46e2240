"""Creates the database and the demo accounts, then serves the API on a free port until its input is closed."""

import os
import sys
from threading import Thread

from django.contrib.auth import get_user_model
from django.core.management import call_command
from django.core.servers.basehttp import ThreadedWSGIServer, WSGIRequestHandler
from django.core.wsgi import get_wsgi_application

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "inspections.settings")
application = get_wsgi_application()

call_command("migrate", verbosity=0)
users = get_user_model().objects
for name in ["inspector", "supervisor"]:
    if not users.filter(username=name).exists():
        users.create_user(name, password=name)

server = ThreadedWSGIServer(("127.0.0.1", 0), WSGIRequestHandler)
server.set_app(application)
Thread(target=server.serve_forever, daemon=True).start()
print(f"http://127.0.0.1:{server.server_port}", flush=True)

# The input closes when start.js ends, even if it is killed.
sys.stdin.read()
