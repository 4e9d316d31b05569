@rem The command prompt of Windows lacks `exec`, which `npm start` needs on Unix. It finds this file instead.
@%*
