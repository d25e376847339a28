import 'dart:js_interop';

import 'package:skein_client/skein_client.dart';

@JS('onLine')
external set _onLine(JSFunction callback);

/// Lets the host of the script pass lines to the global function `onLine`.
void readLines(void Function(String line) onLine) => _onLine = onLine.toJS;

/// Returns the store that an app on this platform would use.
Store openStore(String directory) => Store.browser();
