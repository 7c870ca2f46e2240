"""Django's command line, such as `python manage.py makemigrations`."""

import os

from django.core.management import execute_from_command_line

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "inspections.settings")
execute_from_command_line()
