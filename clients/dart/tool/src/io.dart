import 'dart:convert';
import 'dart:io';

import 'package:skein_client/skein_client.dart';

/// Passes on the lines of standard input, and exits at their end.
void readLines(void Function(String line) onLine) => stdin
    .transform(utf8.decoder)
    .transform(const LineSplitter())
    .listen(onLine, onDone: () => exit(0));

/// Returns the store that an app on this platform would use.
Store openStore(String directory) => Store.file(directory);
